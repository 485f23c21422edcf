project('avocado', 'c',
    version: '0.9.0',
    license: 'Apache-2.0',
    meson_version: '>= 1.0',
    default_options: [
        'c_std=gnu2x', # C23, by the name that Meson 1.0 knows
        'warning_level=3',
        'buildtype=release',
        'optimization=2',
        'debug=true',
        'b_pie=true',
        'b_staticpic=true',
        'b_ndebug=false',
        'default_library=static',
    ],
)

cc = meson.get_compiler('c')
is_gcc = cc.get_id() == 'gcc'
if not (is_gcc and cc.version().version_compare('>= 16') or cc.get_id() == 'clang' and cc.version().version_compare('>= 22'))
    error('Avocado needs GCC 16 or clang 22, or a later one, but the compiler is @0@ @1@. '.format(cc.get_id(), cc.version()) +
        'Name another with CC, in a new build folder; README.md says how to get GCC 16.')
endif
python = find_program('python3')
root = include_directories('.')
server = get_option('server') and not meson.is_subproject()
login = server or get_option('login')
sanitized = get_option('b_sanitize') != 'none'

add_project_arguments(
    '-Wshadow', '-Wconversion', '-Wsign-conversion', '-Wstrict-prototypes', '-Wmissing-prototypes',
    '-Wold-style-definition', '-Wcast-qual', '-Wpointer-arith', '-Wwrite-strings', '-Wundef', '-Wvla',
    '-Wimplicit-fallthrough', '-Wformat=2', '-Wswitch-enum', '-Wnull-dereference', '-Wdate-time',
    '-Wdouble-promotion', '-fno-strict-aliasing', '-fno-omit-frame-pointer', language: 'c')
if is_gcc
    add_project_arguments('-Wcast-align=strict', '-Wlogical-op', '-Wduplicated-cond', '-Wduplicated-branches',
        '-Wflex-array-member-not-at-end', '-Wstrict-flex-arrays', '-Wtrampolines', '-Wbidi-chars=any', language: 'c')
else
    # countof is from the standard after C23.
    add_project_arguments('-Wcomma', '-Wno-c2y-extensions', language: 'c')
endif

# With _FORTIFY_SOURCE and the linker's options below, this includes all of gcc's -fhardened. That option itself
# is unknown to clang, and warns in shared libraries and without optimization.
# -fstrict-flex-arrays=3 lets the bounds checks cover an array of fixed length at the end of a struct.
add_project_arguments('-fstack-protector-strong', '-fstack-clash-protection', '-ftrivial-auto-var-init=zero',
    '-fstrict-flex-arrays=3', host_machine.cpu_family() == 'x86_64' ? ['-fcf-protection'] : [], language: 'c')
if is_gcc
    # Otherwise {0} clears only the first member of a union, and an initializer need not clear padding. Old bytes
    # could then leave an enclave, or make two runs of the simulator differ. clang always clears both.
    add_project_arguments('-fzero-init-padding-bits=all', language: 'c')
endif
if is_gcc and host_machine.cpu_family() == 'x86_64' and get_option('optimization') in ['2', '3']
    # gcc's generic tuning clears and copies small structs with `rep stos` and `rep movs`, which take
    # long to start (ADR 77). The programs still run on every x86-64.
    add_project_arguments('-mtune=skylake', '-mstringop-strategy=libcall', '-fno-semantic-interposition',
        language: 'c')
endif
prefix_maps = ['-ffile-prefix-map=@0@/='.format(meson.project_source_root()),
    '-ffile-prefix-map=@0@=build'.format(meson.project_build_root())]
add_project_arguments('-D_GNU_SOURCE', prefix_maps, '-DAVOCADO_VERSION="@0@"'.format(meson.project_version()), language: 'c')
if get_option('optimization') not in ['0', 'plain'] and not sanitized
    add_project_arguments('-U_FORTIFY_SOURCE', '-D_FORTIFY_SOURCE=3', language: 'c')
endif
add_project_link_arguments('-Wl,-z,relro', '-Wl,-z,now', '-Wl,-z,noexecstack', language: 'c')

# Programs and libavocado are optimized as wholes, across rooms (docs/internals/adr/0077-programs-optimized-as-wholes.md).
lto = get_option('lto') and is_gcc and not sanitized
lto_link = lto ? ['-flto', '-flto=auto'] + prefix_maps : []
if lto
    add_project_arguments('-flto=auto', language: 'c')
endif

if get_option('b_sanitize').contains('undefined')
    # A finding ends the test anyway. Without the code that would go on, compiling takes a fifth less.
    add_project_arguments('-fno-sanitize-recover=undefined', language: 'c')
endif
if get_option('fuzz')
    # Every room reports its coverage; without it the fuzzer gropes in the dark.
    add_project_arguments('-fsanitize=fuzzer-no-link', language: 'c')
    add_project_link_arguments('-fsanitize=fuzzer-no-link', language: 'c')
endif

# Pure rooms (docs/internals/architecture.md) also promise small stacks.
stack_args = ['-Wframe-larger-than=8192'] + (is_gcc ? ['-Wstack-usage=8192'] : [])
pure_args = sanitized ? [] : stack_args
# An operation passes through many short functions. Inlining more of them saves 3 % of its instructions.
hot_args = pure_args + (is_gcc ? ['--param=max-inline-insns-auto=50'] : [])
# Under a sanitizer, optimizing code outside the data path takes longer than all its tests.
cold_args = sanitized and not get_option('fuzz') ? ['-O0'] : []

openssl = dependency('openssl', version: '>= 3.0')
ipsec_mb = cc.find_library('IPSec_MB', has_headers: 'intel-ipsec-mb.h', required: get_option('ipsec_mb'),
    static: get_option('ipsec_mb_static'))
is_ipsec_mb_static = ipsec_mb.found() and get_option('ipsec_mb_static')
if not ipsec_mb.found() and get_option('ipsec_mb').auto() and host_machine.cpu_family() == 'x86_64'
    warning('intel-ipsec-mb (libipsec-mb-dev) is missing, so OpenSSL encrypts, which is slower for small messages')
endif
cyaml = dependency('libcyaml')
jansson = login ? dependency('jansson') : disabler()
cmocka = dependency('cmocka', required: get_option('tests').require(server,
    error_message: 'the tests need the daemons'))
tests = cmocka.found()
if lto and tests
    # Objects have both forms, and tests link the ordinary one, for there are hundreds of them: -fno-lto
    # is for all, and -flto takes it back.
    add_project_arguments('-ffat-lto-objects', language: 'c')
    add_project_link_arguments('-fno-lto', language: 'c')
endif
if tests and not lto and not sanitized and cc.has_link_argument('-fuse-ld=gold')
    # There are hundreds of test programs, and gold links one in a quarter of the time. It is optional, because
    # newer binutils come without it.
    cmocka = declare_dependency(dependencies: cmocka, link_args: '-fuse-ld=gold')
endif
threads = dependency('threads')
libm = cc.find_library('m')
dl = cc.find_library('dl')

libdir_arg = '-DAVOCADO_LIBDIR="@0@"'.format(get_option('prefix') / get_option('libdir') / 'avocado')

# The programs, built below so that they stand at the top of the build folder. A room adds a line:
# programs += {'avocado-x': {'sources': files(...), 'dependencies': [...]}}
programs = {}

# In the order of dependency: docs/internals/architecture.md draws it, scripts/layers.toml enforces it.
# First libavocado and what it links; without the server these archives are built only on demand.
subdir('common')
subdir('os')
subdir('trusted/mem')
subdir('trusted/crypto')
subdir('trusted/wire')
subdir('trusted/access')
subdir('trusted/rpc')
subdir('trusted/config')
subdir('trusted/control')
subdir('trusted/pki')
subdir('trusted/attest')
subdir('trusted/evidence')
subdir('trusted/https')
subdir('boundary')
subdir('host/shm')
subdir('client')
if not server
    subdir_done()
endif

libevent = dependency('libevent_core')
seccomp = dependency('libseccomp')
libevent_extra = dependency('libevent_extra')
libevent_openssl = dependency('libevent_openssl')
sqlite = dependency('sqlite3')
subdir('trusted/store')
subdir('trusted/abd')
subdir('trusted/copy')
subdir('trusted/journal')
subdir('trusted/broker')
subdir('trusted/tunnel')
subdir('trusted/replica')
subdir('trusted/shard')
subdir('trusted/port')
subdir('trusted/membership')
subdir('trusted/las')
subdir('trusted/collateral')
subdir('trusted/cas')
subdir('os/net')
subdir('host')
subdir('daemons')
subdir('gateway')
subdir('admin')
subdir('daemons/backup')
subdir('cli')
subdir('bench')
subdir('guest')
if tests
    subdir('examples')
    subdir('bench/peers')
    subdir('sim')
endif
# scripts/check_trust.py reads the link maps.
executables = []
foreach name, p : programs
    set_variable(name.underscorify(), executable(name, p['sources'], install: p.get('install', true),
        include_directories: root, link_args: lto_link + ['-Wl,-Map=@0@.map'.format(name)],
        dependencies: p['dependencies'] + [check_dep]))
    executables += get_variable(name.underscorify())
endforeach
alias_target('programs', executables)
# What scripts/quickstart builds: enough for the README, the tutorial and applications in C and Python.
alias_target('essentials', avocado, avocadod, avocado_cas, avocado_las, avocado_resolver, avocado_gateway,
    avocado_shared)
if libdpdk.found()
    # Loaded by who is told --io dpdk; host/dpdk/dpdk_load.c
    shared_module('avocado-dpdk', name_prefix: '', gnu_symbol_visibility: 'hidden', link_args: tests ? [] : lto_link,
        dependencies: [dpdk_dep, check_dep], install: true, install_dir: get_option('libdir') / 'avocado')
endif
configure_file(input: 'packaging/gramine/avocado-enclave', output: 'avocado-enclave', copy: true,
    install_dir: get_option('bindir'), install_mode: 'rwxr-xr-x')
subdir('packaging')
if tests
    subdir('tests')
    subdir('fuzz')
    subdir('scripts')
    subdir('proofs')
endif
