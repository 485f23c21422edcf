journal_lib = static_library('journal', 'journal.c', 'journal_load.c',
    include_directories: root, c_args: pure_args)
journal_dep = declare_dependency(link_with: journal_lib, include_directories: root,
    dependencies: [crypto_dep, common_dep])
