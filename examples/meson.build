# The applications. client/meson.build builds the small examples with both forms of the library.
foreach name, needs : {'inventory': [], 'limit': [], 'lock': [], 'sessions': [libevent, libevent_extra],
        'transfer': []}
    executable(name, name + '.c', link_with: avocado_shared, dependencies: needs,
        include_directories: include_directories('../client'))
endforeach
