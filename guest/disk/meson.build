volume_needs = [threads, dependency('libxxhash').partial_dependency(compile_args: true, includes: true)]
volume_dep = declare_dependency(include_directories: root, dependencies: volume_needs,
    link_with: static_library('volume', 'extents.c', 'table.c', 'volume.c', include_directories: root,
        dependencies: volume_needs, build_by_default: false))

# Only the guest image has this program, so it is not installed, and its libraries are optional.
libfuse = dependency('fuse3', version: '>= 3.12', required: false, include_type: 'system')
libext2fs = dependency('ext2fs', required: false, include_type: 'system')
if libext2fs.found()
    convert_dep = declare_dependency(dependencies: [volume_dep, libext2fs],
        link_with: static_library('convert', 'older/convert.c', 'older/ext4_reader.c',
            dependencies: [volume_dep, libext2fs], build_by_default: false))
endif
if libfuse.found() and libext2fs.found()
    programs += {'avocado-disk': {'sources': files('avocado-disk.c', 'serve.c'), 'install': false,
        'dependencies': [convert_dep, libfuse]}}
endif
