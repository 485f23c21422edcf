# What is installed beside the programs. docs/start/install.md
pages = run_command('find', meson.project_source_root() / 'docs/reference/man', '-name', '*.[1578]', check: true)
foreach page : pages.stdout().strip().split('\n')
    if tests or fs.name(page) != 'avocado-sim.1'
        install_man(page)
    endif
endforeach

datadir = get_option('datadir')
completions = {
    'bash': ['avocado', 'bash-completion/completions'],
    'zsh': ['_avocado', 'zsh/vendor-completions'],
    'fish': ['avocado.fish', 'fish/vendor_completions.d'],
}
emulator = meson.is_cross_build() ? [find_program('qemu-' + host_machine.cpu_family(), native: true, required: false)] : []
foreach shell, place : (emulator.length() == 0 or emulator[0].found()) and not sanitized ? completions : {}
    custom_target('completion-' + shell, output: place[0], capture: true,
        command: [python, files('completion.py'), shell, avocado, emulator],
        install: true, install_dir: datadir / place[1])
endforeach

install_subdir('observability', install_dir: datadir / 'avocado')

subdir('gramine')

if get_option('systemd')
    subdir('systemd')
endif
