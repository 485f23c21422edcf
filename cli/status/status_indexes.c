// SPDX-License-Identifier: Apache-2.0
#include "cli/status/status_indexes.h"

#include "admin/objects/stored_record.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "trusted/wire/key_space.h"

enum { NAMES_MAX = 100, TIMEOUT_MS = 1000 };

/* Nodes count each refusal, so the certificate is asked first. */
static bool may_list(const struct profile *client)
{
    struct identity *id = nullptr;
    const bool may = identity_from_files(client->ca_file, client->cert_file, client->key_file,
                                         clock_wall_ms() / 1000, &id, &(struct explain){}) == OK &&
                     access_lacks_range(&identity_self(id)->access, ACCESS_READ | ACCESS_SCAN,
                                        (struct bytes){}, (struct bytes){}) == 0;

    identity_free(id);
    return may;
}

/* The name follows the last zero byte of the key (SRCH-1). */
static void add_name(json_t *names, const struct avo_entry *e)
{
    const uint8_t *key = e->key, *name = (const uint8_t *)memrchr(key, 0, e->key_len) + 1;
    const struct bytes whole = {name, (size_t)(key + e->key_len - name)};

    if (e->value_len > 0 && *(const uint8_t *)e->value == STORED_INDEX) {
        (void)json_object_set_new(names, metrics_plain_name(whole, (char[METRICS_NAME_MAX]){}),
                                  json_null());
    }
}

json_t *status_index_names(const struct source *from, const json_t *view)
{
    const struct avo_options options = {.timeout_ms = TIMEOUT_MS, .connect_ms = TIMEOUT_MS};
    const struct bytes space =
        key_space_join(KEY_SPACE_INDEXES, (struct bytes){}, (uint8_t[KEY_SPACE_HEAD_LEN]){});
    const struct avo_scan_options range = {
        .prefix = space.p, .prefix_len = space.n, .flags = AVO_SCAN_VALUES};
    json_t *names = json_object();
    struct avo_client *client = nullptr;
    struct avo_scan *scan = nullptr;
    struct avo_entry entry;

    if (from->client != nullptr && field_flag(view, "majority") && may_list(&from->profile) &&
        avo_open(from->yaml, &options, &client, nullptr, 0) == AVO_OK &&
        avo_scan_open(client, &range, &scan) == AVO_OK) {
        while (json_object_size(names) < NAMES_MAX &&
               avo_scan_next(scan, &entry, TIMEOUT_MS) == AVO_OK) {
            add_name(names, &entry);
        }
    }
    avo_scan_close(scan);
    avo_close(client);
    return names;
}

void status_add_indexes(json_t *names, const struct gateway_reports *reports, json_t *view)
{
    json_t *copies = gateway_view_indexes(reports), *list = json_array(), *row;
    const json_t *unused;
    const char *name;

    json_object_foreach(names, name, unused)
    {
        const size_t before = json_array_size(list);
        size_t i;

        json_array_foreach(copies, i, row)
        {
            if (field_is(row, "index", name)) {
                (void)json_array_append(list, row);
            }
        }
        if (json_array_size(list) == before) {
            (void)json_array_append_new(list, json_pack("{s:s,s:i}", "index", name, "copies", 0));
        }
    }
    json_decref(copies);
    (void)json_object_set_new(view, "indexes", list);
}
