// SPDX-License-Identifier: Apache-2.0
#include "admin/roster_report.h"

#include "admin/cli.h"
#include "os/json_field.h"

#include <stdcountof.h>

static const struct {
    const char *name, *list, *before, *after;
} topics[ROSTER_TOPICS_N] = {
    [ROSTER_UNFIT] = {"PROGRAM NOT ACCEPTED", "unfit", "the policy no longer accepts",
                      "Gateways lose their access within seconds; nodes and members of the CAS as "
                      "soon as accepted ones form a majority. Restart them with an accepted "
                      "release, one machine at a time."},
    [ROSTER_FIRMWARE_REFUSED] = {"FIRMWARE REFUSED", "firmware",
                                 "the policy refuses the firmware of",
                                 "They cannot restart, and gateways cannot renew their "
                                 "certificates. Update the firmware, or gain time with 'avocado "
                                 "owner emergency'."},
    [ROSTER_FIRMWARE_ANNOUNCED] = {"FIRMWARE DEMOTION ANNOUNCED", "firmware",
                                   "Intel's early statements demote the firmware of",
                                   "Have it updated before these become the standard statements."},
    [ROSTER_FIRMWARE_EXCUSED] = {"FIRMWARE UNDER EMERGENCY", "firmware",
                                 "only the emergency admits the firmware of",
                                 "Have it updated before the emergency ends."},
    /* The keys and the advice depend on the entries. */
    [ROSTER_KEYS_EXPOSED] = {"KEYS NOT ROTATED", "exposed_keys", "", ""},
    [ROSTER_KEYS_ROTATED] = {"KEYS ROTATED", "exposed_keys",
                             "the keys have been rotated, or have expired, since a program or "
                             "firmware that is now refused held them as",
                             "Changes of passwords are not tracked."},
};

/* In the order of `avocado rotate all`. */
static const struct {
    const char *name, *text, *rotation;
} keys[] = {
    {"root", "the root key", "all"},
    {"ca", "the CA's key", "ca --now"},
    {"certificates", "certificates of replicas, gateways or backups", "ca --now"},
    {"journals", "keys of journals", "journals"},
    {"marks", "the key of marks", "journals"},
};

const char *roster_topic_name(enum roster_topic topic)
{
    return topics[topic].name;
}

static enum roster_topic topic_of(const json_t *entry)
{
    if (field_is(entry, "state", "announced")) {
        return ROSTER_FIRMWARE_ANNOUNCED;
    }
    if (field_is(entry, "state", "refused")) {
        return field_flag(entry, "emergency") ? ROSTER_FIRMWARE_EXCUSED : ROSTER_FIRMWARE_REFUSED;
    }
    if (json_object_get(entry, "rotated") == NULL) {
        return ROSTER_UNFIT;
    }
    return field_flag(entry, "rotated") ? ROSTER_KEYS_ROTATED : ROSTER_KEYS_EXPOSED;
}

/* Appends to a text of the object, with a separator unless it is the first part. */
static void append(json_t *object, const char *key, const char *separator, const char *part)
{
    const char *before = field_text(object, key);

    (void)json_object_set_new(
        object, key, json_sprintf("%s%s%s", before, before[0] == '\0' ? "" : separator, part));
}

static bool holds_key(const json_t *entry, const char *name)
{
    const json_t *held = json_object_get(entry, "keys"), *each;
    size_t i;

    json_array_foreach(held, i, each)
    {
        if (json_is_string(each) && strcmp(json_string_value(each), name) == 0) {
            return true;
        }
    }
    return false;
}

static json_t *exposure_text(const json_t *entries, const char *who)
{
    bool has_access = false, saw_passwords = false;
    json_t *text = json_object(), *entry, *sentence;
    const char *rotation = NULL;
    size_t i;

    for (size_t k = 0; k < countof(keys); k++) {
        bool is_held = false;

        json_array_foreach(entries, i, entry)
        {
            if (!field_flag(entry, "rotated") && holds_key(entry, keys[k].name)) {
                is_held = true;
                has_access |= field_flag(entry, "has_access");
                saw_passwords |= field_is(entry, "role", "gateway");
            }
        }
        if (is_held) {
            append(text, "keys", ", ", keys[k].text);
            rotation = rotation == NULL || strcmp(rotation, keys[k].rotation) == 0
                           ? keys[k].rotation
                           : "all";
        }
    }
    sentence = json_sprintf(
        "a program or firmware that the policy refuses has held keys that are still in use (%s), "
        "as %s). If it had a flaw, the owner should run 'avocado rotate %s'%s%s.",
        field_text(text, "keys"), who, rotation == NULL ? "all" : rotation,
        has_access ? " once it has lost its access" : "",
        saw_passwords ? ", and change the passwords" : "");
    json_decref(text);
    return sentence;
}

json_t *roster_topic_text(const json_t *answer, enum roster_topic topic)
{
    json_t *by_reason = json_object(), *named = json_object(), *text = json_object();
    json_t *entry, *sentence = NULL;
    const char *reason;
    size_t i;

    json_array_foreach(json_object_get(answer, topics[topic].list), i, entry)
    {
        const char *name = field_text(entry, "name");

        if (topic_of(entry) == topic && !field_flag(named, name)) {
            (void)json_object_set_new(named, name, json_true());
            append(by_reason, field_text(entry, "reason"), ", ", name);
        }
    }
    json_object_foreach(by_reason, reason, entry)
    {
        append(text, "who", "), and ", json_string_value(entry));
        append(text, "who", " (", reason);
    }
    if (json_object_size(text) > 0 && topic == ROSTER_KEYS_EXPOSED) {
        sentence =
            exposure_text(json_object_get(answer, topics[topic].list), field_text(text, "who"));
    } else if (json_object_size(text) > 0) {
        sentence = json_sprintf("%s %s). %s", topics[topic].before, field_text(text, "who"),
                                topics[topic].after);
    }
    json_decref(by_reason);
    json_decref(named);
    json_decref(text);
    return sentence;
}

void roster_print(const json_t *answer, enum roster_topic first, enum roster_topic last)
{
    for (enum roster_topic topic = first; topic <= last; topic++) {
        json_t *text = roster_topic_text(answer, topic);

        if (text != NULL) {
            cli_print("%s: %s\n", topics[topic].name, json_string_value(text));
        }
        json_decref(text);
    }
}
