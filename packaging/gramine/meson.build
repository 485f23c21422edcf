# avocado-enclave finds the templates beside itself in a build folder, or under share/.
templates = []
foreach name : ['application', 'avocado-backup', 'avocado-cas', 'avocado-gateway', 'avocado-las', 'avocadod', 'common']
    templates += files(name + '.manifest.template')
    configure_file(input: name + '.manifest.template', output: '@PLAINNAME@', copy: true)
endforeach
install_data(templates, install_dir: datadir / 'avocado/gramine')
