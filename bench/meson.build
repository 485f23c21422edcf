bench_lib = static_library('bench', files(
    'bench.c',
    'bench_avocado.c',
    'bench_history.c',
    'bench_html.c',
    'bench_merge.c',
    'bench_ops.c',
    'bench_pace.c',
    'bench_progress.c',
    'bench_report.c',
    'bench_team.c',
    'bench_txn.c',
    'bench_txn_work.c',
    'bench_worker.c',
    'bench_workload.c',
    'histogram.c',
), dependencies: admin_dep)
bench_dep = declare_dependency(link_with: bench_lib, dependencies: admin_dep)

programs += {
    'avocado-bench': {
        'sources': files('bench_main.c'),
        'dependencies': [bench_dep],
    },
}
