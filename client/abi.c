// SPDX-License-Identifier: Apache-2.0
/*
 * The numbers that programs were compiled with. A line here is never changed or removed: if one
 * fails, the change to avocado.h breaks programs that exist. docs/internals/releases.md says how
 * the interface grows instead.
 */
#include "client/avocado.h"

#define VALUE(name, n) _Static_assert((name) == (n), #name " has another value")
#define SIZE(type, n) _Static_assert(sizeof(struct type) == (n), #type " has another size")
#define OFFSET(type, field, n)                                                                     \
    _Static_assert(offsetof(struct type, field) == (n), #field " has moved")

VALUE(AVO_OK, 0);
VALUE(AVO_NOT_FOUND, 1);
VALUE(AVO_USAGE, 2);
VALUE(AVO_UNAVAILABLE, 3);
VALUE(AVO_INDETERMINATE, 4);
VALUE(AVO_REFUSED, 5);
VALUE(AVO_INTEGRITY, 6);
VALUE(AVO_TOO_BIG, 7);
VALUE(AVO_ENCLAVE_MEMORY, 8);
VALUE(AVO_HOST_MEMORY, 9);
VALUE(AVO_BUSY, 10);
VALUE(AVO_NO_MEMORY, 11);
VALUE(AVO_MISMATCH, 12);
VALUE(AVO_NOT_NUMBER, 13);
VALUE(AVO_OVERFLOW, 14);

VALUE(AVO_GET, 1);
VALUE(AVO_PUT, 2);
VALUE(AVO_DELETE, 3);
VALUE(AVO_CAS, 16);
VALUE(AVO_PUT_NEW, 17);
VALUE(AVO_INCR, 18);
VALUE(AVO_APPEND, 19);
VALUE(AVO_GET_SET, 20);
VALUE(AVO_DELETE_IF, 21);
VALUE(AVO_EXPIRE, 22);

VALUE(AVO_ALWAYS, 0);
VALUE(AVO_IF_ABSENT, 1);
VALUE(AVO_IF_PRESENT, 2);
VALUE(AVO_IF_VERSION, 3);
VALUE(AVO_IF_VALUE, 4);

VALUE(AVO_WATCH_PREFIX, 1);
VALUE(AVO_WATCH_FROM_VERSION, 2);
VALUE(AVO_WATCH_KEYS_ONLY, 4);
VALUE(AVO_EVENT_CHANGED, 1);
VALUE(AVO_EVENT_RESCAN, 2);
VALUE(AVO_EVENT_INTERRUPTED, 3);
VALUE(AVO_EVENT_ENDED, 4);

VALUE(AVO_RETURN_OLD, 1);
VALUE(AVO_KEEP_TTL, 2);
VALUE(AVO_RETURN_TTL, 4);
VALUE(AVO_TTL_IF_NEW, 8);
VALUE(AVO_NO_VALUE, 16);

VALUE(AVO_ITEM_DELETE, 1);

VALUE(AVO_SCAN_REVERSE, 1);
VALUE(AVO_SCAN_VALUES, 2);
VALUE(AVO_SCAN_TTL, 4);

VALUE(AVO_CURSOR_MAX, 1400);
VALUE(AVO_TXN_KEYS_MAX, 1024);

#ifdef __LP64__
SIZE(avo_options, 32);
OFFSET(avo_options, timeout_ms, 0);
OFFSET(avo_options, connect_ms, 4);
OFFSET(avo_options, in_flight_max, 8);
OFFSET(avo_options, coordinator, 12);
OFFSET(avo_options, reserved, 16);
OFFSET(avo_options, reports_only, 16);
OFFSET(avo_options, no_wait, 20);

SIZE(avo_rmw, 64);
OFFSET(avo_rmw, op, 0);
OFFSET(avo_rmw, key, 8);
OFFSET(avo_rmw, key_len, 16);
OFFSET(avo_rmw, expect, 24);
OFFSET(avo_rmw, expect_len, 32);
OFFSET(avo_rmw, value, 40);
OFFSET(avo_rmw, value_len, 48);
OFFSET(avo_rmw, delta, 56);

SIZE(avo_completion, 48);
OFFSET(avo_completion, user, 0);
OFFSET(avo_completion, op, 8);
OFFSET(avo_completion, status, 12);
OFFSET(avo_completion, value, 16);
OFFSET(avo_completion, value_len, 24);
OFFSET(avo_completion, tag_ts, 32);
OFFSET(avo_completion, tag_writer, 40);
OFFSET(avo_completion, tag_rmwc, 44);

SIZE(avo_tag, 16);
OFFSET(avo_tag, ts, 0);
OFFSET(avo_tag, writer, 8);
OFFSET(avo_tag, rmwc, 12);

SIZE(avo_request, 160);
OFFSET(avo_request, op, 0);
OFFSET(avo_request, when, 4);
OFFSET(avo_request, flags, 8);
OFFSET(avo_request, key, 16);
OFFSET(avo_request, key_len, 24);
OFFSET(avo_request, value, 32);
OFFSET(avo_request, value_len, 40);
OFFSET(avo_request, expect, 48);
OFFSET(avo_request, expect_len, 56);
OFFSET(avo_request, delta, 64);
OFFSET(avo_request, version, 72);
OFFSET(avo_request, ttl_ms, 88);

SIZE(avo_result, 88);
OFFSET(avo_result, user, 0);
OFFSET(avo_result, op, 8);
OFFSET(avo_result, status, 12);
OFFSET(avo_result, value, 16);
OFFSET(avo_result, value_len, 24);
OFFSET(avo_result, version, 32);
OFFSET(avo_result, ttl_ms, 48);

SIZE(avo_item, 40);
OFFSET(avo_item, key, 0);
OFFSET(avo_item, key_len, 8);
OFFSET(avo_item, value, 16);
OFFSET(avo_item, value_len, 24);
OFFSET(avo_item, flags, 32);
OFFSET(avo_item, status, 36);

SIZE(avo_scan_options, 88);
OFFSET(avo_scan_options, start, 0);
OFFSET(avo_scan_options, start_len, 8);
OFFSET(avo_scan_options, end, 16);
OFFSET(avo_scan_options, end_len, 24);
OFFSET(avo_scan_options, prefix, 32);
OFFSET(avo_scan_options, prefix_len, 40);
OFFSET(avo_scan_options, cursor, 48);
OFFSET(avo_scan_options, limit, 56);
OFFSET(avo_scan_options, flags, 64);
OFFSET(avo_scan_options, reserved, 68);

SIZE(avo_login_options, 80);
OFFSET(avo_login_options, cas, 0);
OFFSET(avo_login_options, invite, 8);
OFFSET(avo_login_options, client, 16);
OFFSET(avo_login_options, policy, 24);
OFFSET(avo_login_options, software_root, 32);
OFFSET(avo_login_options, timeout_ms, 40);
OFFSET(avo_login_options, reserved, 44);
OFFSET(avo_login_options, client_only, 44);

SIZE(avo_entry, 32);
OFFSET(avo_entry, key, 0);
OFFSET(avo_entry, key_len, 8);
OFFSET(avo_entry, value, 16);
OFFSET(avo_entry, value_len, 24);

SIZE(avo_watch_options, 72);
OFFSET(avo_watch_options, key, 0);
OFFSET(avo_watch_options, key_len, 8);
OFFSET(avo_watch_options, version, 16);
OFFSET(avo_watch_options, user, 32);
OFFSET(avo_watch_options, flags, 40);

SIZE(avo_event, 96);
OFFSET(avo_event, user, 0);
OFFSET(avo_event, type, 8);
OFFSET(avo_event, status, 12);
OFFSET(avo_event, key, 16);
OFFSET(avo_event, key_len, 24);
OFFSET(avo_event, value, 32);
OFFSET(avo_event, value_len, 40);
OFFSET(avo_event, version, 48);
OFFSET(avo_event, kind, 64);
#endif
