prefix = get_option('prefix')
values = {
    'BINDIR': prefix / get_option('bindir'),
    'LIBDIR': prefix / get_option('libdir'),
    'RELEASES': prefix / 'lib/avocado',
    'ETC': prefix / get_option('sysconfdir') / 'avocado',
    'COMMON': fs.read('common.conf').strip(),
}
systemd = dependency('systemd', required: false)
units = prefix == '/usr' and systemd.found() ? systemd.get_variable('systemdsystemunitdir') : 'lib/systemd/system'
foreach unit : ['cas', 'gateway', 'host', 'las', 'node']
    configure_file(input: 'avocado-@0@.service.in'.format(unit), output: '@BASENAME@',
        configuration: values, install_dir: units)
endforeach
configure_file(input: 'avocado-switch.in', output: 'avocado-switch', configuration: values,
    install_dir: get_option('sbindir'))
install_man('avocado-switch.8')
install_data('avocado.conf', install_dir: values['ETC'])
install_data('sysusers.conf', rename: 'avocado.conf', install_dir: 'lib/sysusers.d')
install_data('tmpfiles.conf', rename: 'avocado.conf', install_dir: 'lib/tmpfiles.d')
install_data('logrotate.conf', rename: 'avocado', install_dir: get_option('sysconfdir') / 'logrotate.d')
