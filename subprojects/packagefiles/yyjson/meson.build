# gateway/json compiles the source itself, so that it gets the hardening and sanitizers of the gateway.
project('yyjson', version: '0.10.0', license: 'MIT')
sources = files('src/yyjson.c')
headers = include_directories('src', is_system: true)
