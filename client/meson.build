client_core_deps = [common_dep, mem_dep, crypto_dep, wire_dep, rpc_dep, config_dep]
client_core_sources = files(
    'core/core.c',
    'core/core_answer.c',
    'core/core_attempt.c',
    'core/core_channels.c',
    'core/core_deadline.c',
    'core/core_intent.c',
    'core/core_lane.c',
    'core/core_look.c',
    'core/core_look_answer.c',
    'core/core_look_gather.c',
    'core/core_look_memory.c',
    'core/core_name.c',
    'core/core_ops.c',
    'core/core_pace.c',
    'core/core_parts.c',
    'core/core_probe.c',
    'core/core_progress.c',
    'core/core_reach.c',
    'core/core_read.c',
    'core/core_check.c',
    'core/core_check_answer.c',
    'core/core_route.c',
    'core/core_settle.c',
    'core/core_cache.c',
    'core/core_shared.c',
    'core/core_silence.c',
    'core/core_speed.c',
    'core/core_stall.c',
    'core/core_submit.c',
    'core/core_take.c',
    'core/core_tunnels.c',
    'core/core_turns.c',
    'core/core_withdraw.c',
    'txn/txn.c',
    'txn/txn_alone.c',
    'txn/txn_chain.c',
    'txn/txn_commit.c',
    'txn/txn_fence.c',
    'txn/txn_jobs.c',
    'txn/txn_memory.c',
    'txn/txn_progress.c',
    'txn/txn_range.c',
    'txn/txn_stage.c',
    'txn/txn_validate.c',
    'txn/txn_withdraw.c',
    'watch/watch.c',
    'watch/watch_feed.c',
    'watch/watch_gaps.c',
    'watch/watch_key.c',
    'watch/watch_timer.c',
)
client_core_lib = static_library('client_core', client_core_sources,
    build_by_default: server, include_directories: root, c_args: hot_args + archive_plant_args, dependencies: client_core_deps)
# The machine alone: the simulator and tests run it.
client_core_dep = declare_dependency(link_with: client_core_lib, include_directories: root,
    dependencies: client_core_deps)

client_deps = [client_core_dep, control_dep, config_dep, udp_batch_dep, shm_dep, https_core_dep, threads, openssl, cyaml]
# The calls of avocado.h between the application and the core. The simulator compiles them, too.
client_call_sources = files(
    'batch.c',
    'calls.c',
    'client.c',
    'flush.c',
    'life.c',
    'overwrites.c',
    'quorum.c',
    'read.c',
    'refuse.c',
    'request.c',
    'rmw.c',
    'scan/barrier.c',
    'scan/count.c',
    'scan/cursor.c',
    'scan/prefix_pass.c',
    'scan/scan.c',
    'scan/scan_entry.c',
    'scan/scan_options.c',
    'scan/scan_view.c',
    'status.c',
    'txn/transaction.c',
    'txn/transaction_result.c',
    'watch/watcher.c',
    'withdraw.c',
    'write_id.c',
)
client_lib = static_library('client', client_call_sources, files(
    'abi.c',
    'admit_blocking.c',
    'client_blocking.c',
    'link.c',
    'loop.c',
    'map.c',
    'memory.c',
    'net.c',
    'node_reports.c',
    'open.c',
    'profile.c',
    'reach.c',
    'relay.c',
    'udp_check.c',
    'discovery/cas_address.c',
    'discovery/cas_ask.c',
    'discovery/finder.c',
    'discovery/follow.c',
    'discovery/node_cache.c',
    'identity/refresh.c',
    'identity/renew.c',
    'identity/renewal_warning.c',
    'identity/renewer.c',
    'txn/transaction_retry.c',
), build_by_default: server, include_directories: root, dependencies: client_deps)
# What the programs of this tree link: avocado.h and nothing else is theirs to use.
client_dep = declare_dependency(link_with: client_lib, include_directories: root,
    dependencies: client_deps)

# Snapshots for the programs of this tree; the library has none of it.
snapshot_sources = files(
    'snapshot/snapshot_cut.c',
    'snapshot/snapshot_merge.c',
    'snapshot/snapshot_queue.c',
    'snapshot/snapshot_reader.c',
)
snapshot_lib = static_library('snapshot', snapshot_sources, 'snapshot/snapshot_scan.c',
    build_by_default: false, include_directories: root, dependencies: client_dep)
snapshot_dep = declare_dependency(link_with: snapshot_lib, dependencies: client_dep)

# Publish and subscribe, for the gateway.
channels_sources = files('channels/channels.c', 'channels/channels_listener.c', 'channels/inbox.c',
    'channels/retained.c')
channels_lib = static_library('channels', channels_sources, 'channels/client_channels.c',
    build_by_default: false, include_directories: root, dependencies: client_dep)
channels_dep = declare_dependency(link_with: channels_lib, dependencies: client_dep)

# What gateways need to run commands for each other.
forwarding_sources = files('forwarding/client_tunnels.c', 'forwarding/ledgers.c', 'forwarding/rivals.c')
forwarding_lib = static_library('forwarding', forwarding_sources,
    build_by_default: false, include_directories: root, dependencies: client_dep)
forwarding_dep = declare_dependency(link_with: forwarding_lib, dependencies: client_dep)

login_lib = static_library('login', files('login/cas_proof.c', 'login/client_yaml.c', 'login/invite.c', 'login/login.c'),
    include_directories: root, dependencies: [client_dep, https_dep])
login_dep = declare_dependency(link_with: login_lib, dependencies: [client_dep, https_dep])

fs = import('fs')

# What others get: one header, one library in both forms, one page. The shared library shows avo_*
# and nothing else; so does the static one, in which every other name is local.
avocado_map = meson.current_source_dir() / 'avocado.map'
avocado_rooms = [client_lib, client_core_lib, udp_batch_lib, shm_lib, boundary_lib,
    control_lib, config_lib, rpc_lib, access_lib, wire_lib, crypto_lib,
    https_core_lib, pki_lib, mem_lib, os_core_lib, common_lib, check_lib]
avocado_needs = [openssl, cyaml, yaml, ipsec_mb, threads]
if login
    avocado_needs += jansson
    shared_parts = {'link_whole': [client_lib, login_lib], 'dependencies': client_deps + [https_dep, check_dep]}
    login_parts = [login_lib, https_lib, evidence_lib, attest_lib]
    static_parts = avocado_rooms
else
    login_parts = []
    static_parts = []
    foreach room : avocado_rooms
        static_parts += room.extract_all_objects(recursive: false)
    endforeach
    shared_parts = {'objects': static_parts, 'dependencies': avocado_needs}
endif
avocado_shared = shared_library('avocado', kwargs: shared_parts,
    include_directories: root, link_depends: 'avocado.map',
    link_args: ['-Wl,--version-script=' + avocado_map] + lto_link +
        (server ? ['-Wl,-Map=libavocado.map'] : []) + # for scripts/check_trust.py
        (login ? [] : cc.get_supported_link_arguments('-Wl,--undefined-version')),
    version: meson.project_version(), soversion: '0', install: true)
avocado_static = custom_target('libavocado.a', output: 'libavocado.a', input: login_parts + static_parts,
    command: [find_program('bundle.sh'), ' '.join(cc.cmd_array()),
        ' '.join(lto ? lto_link + ['-flinker-output=nolto-rel'] : ['-fno-lto']), '@OUTPUT@', '@PRIVATE_DIR@',
        is_ipsec_mb_static ? '-l:libIPSec_MB.a' : '', login_parts.length().to_string(), '@INPUT@'],
    build_by_default: true, install: true, install_dir: get_option('libdir'))

if meson.is_subproject()
    # The parent sees a copy of the header, because this folder's link.h would hide the system's.
    configure_file(input: 'avocado.h', output: 'avocado.h', copy: true)
    is_static = get_option('default_library') == 'static'
    libavocado_dep = declare_dependency(compile_args: '-I' + meson.current_build_dir(),
        link_with: is_static ? avocado_static : avocado_shared, dependencies: is_static ? avocado_needs : [])
    meson.override_dependency('libavocado', libavocado_dep)
endif

install_headers('avocado.h')
install_man(meson.project_source_root() / 'docs/reference/man/libavocado.3')
import('pkgconfig').generate(name: 'libavocado', filebase: 'libavocado',
    description: 'Client of Avocado, a secure replicated key-value store',
    libraries: avocado_shared, version: meson.project_version(),
    requires_private: ['openssl', 'libcyaml', 'yaml-0.1'] + (login ? ['jansson'] : []),
    libraries_private: ipsec_mb.found() and not is_ipsec_mb_static ? ['-lIPSec_MB'] : [])

if not tests
    subdir_done()
endif
# The examples are compiled as their readers would compile them: with the public header and a library.
example_files = files('../examples/hello.c', '../examples/fill.c')
example_exes = []
foreach file : example_files
    name = fs.stem(file)
    example_exes += executable('example-' + name, file, link_with: avocado_shared,
        include_directories: include_directories('.'))
    example_exes += executable('example-' + name + '-static', file,
        link_with: avocado_static,
        dependencies: [openssl, cyaml, dependency('yaml-0.1'), ipsec_mb],
        include_directories: include_directories('.'))
endforeach
