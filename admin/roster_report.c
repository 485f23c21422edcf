// SPDX-License-Identifier: Apache-2.0
#include "admin/roster_report.h"

#include "admin/cli.h"
#include "os/json_field.h"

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
    [ROSTER_CAS_KEYS_EXPOSED] =
        {"KEYS NOT ROTATED", "exposed_keys",
         "the root key or the CA's key has not been rotated since a program "
         "that is now shut out held it, last as",
         "If that release had a flaw, the owner should run 'avocado rotate "
         "all' once it is gone."},
    [ROSTER_GATEWAY_KEYS_EXPOSED] = {"KEYS NOT ROTATED", "exposed_keys",
                                     "Redis clients still trust the certificate of a program that "
                                     "is now shut out, last run as",
                                     "If that release had a flaw, the owner should run 'avocado "
                                     "rotate ca --now' and change the passwords."},
    [ROSTER_KEYS_ROTATED] = {"KEYS ROTATED", "exposed_keys",
                             "the keys have been rotated, or have expired, since a program that is "
                             "now shut out held them as",
                             "Changes of passwords are not tracked."},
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
    if (field_flag(entry, "rotated")) {
        return ROSTER_KEYS_ROTATED;
    }
    return field_is(entry, "role", "cas") ? ROSTER_CAS_KEYS_EXPOSED : ROSTER_GATEWAY_KEYS_EXPOSED;
}

/* Appends to a text of the object, with a separator unless it is the first part. */
static void append(json_t *object, const char *key, const char *separator, const char *part)
{
    const char *before = field_text(object, key);

    (void)json_object_set_new(
        object, key, json_sprintf("%s%s%s", before, before[0] == '\0' ? "" : separator, part));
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
    if (json_object_size(text) > 0) {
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
