// SPDX-License-Identifier: Apache-2.0
#include "cli/status/protection.h"

#include "os/json_field.h"
#include "trusted/attest/attest.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

enum { MEMBERS_TEXT_MAX = 1024 }; /* A long list must not cut off the sentences after it. */

/* Appends the member's name to the list of its TEE; takes the name over. */
static void add(json_t *by_tee, const json_t *member, json_t *name)
{
    const char *tee = field_text(member, "tee"), *before = field_text(by_tee, tee);

    if (tee[0] != '\0' && name != NULL) {
        (void)json_object_set_new(
            by_tee, tee,
            json_sprintf("%s%s%s", before, before[0] == '\0' ? "" : ", ", json_string_value(name)));
    }
    json_decref(name);
}

/* Several gateways may have one host name. */
static bool is_named_before(const json_t *gateways, size_t at)
{
    const json_t *gateway = json_array_get(gateways, at);

    for (size_t i = 0; i < at; i++) {
        if (field_is(json_array_get(gateways, i), "host", field_text(gateway, "host")) &&
            field_is(json_array_get(gateways, i), "tee", field_text(gateway, "tee"))) {
            return true;
        }
    }
    return false;
}

static json_t *members_by_tee(const json_t *health)
{
    const json_t *gateways = json_object_get(health, "gateways");
    const json_t *seats = json_object_get(health, "cas_members"), *member;
    json_t *by_tee = json_object();
    size_t i;

    json_array_foreach(json_object_get(health, "nodes"), i, member)
    {
        add(by_tee, member, json_sprintf("node %lld", (long long)field_number(member, "node")));
    }
    json_array_foreach(seats, i, member)
    {
        add(by_tee, member, json_sprintf("the CAS at %s", field_text(member, "address")));
    }
    if (json_array_size(seats) == 0) {
        add(by_tee, json_object_get(health, "cas_self"), json_string("the CAS"));
    }
    json_array_foreach(gateways, i, member)
    {
        if (!is_named_before(gateways, i)) {
            add(by_tee, member, json_sprintf("the gateway at %s", field_text(member, "host")));
        }
    }
    return by_tee;
}

static void add_trusted(json_t *list, const json_t *member)
{
    json_t *whom = json_object_get(member, "trusts");

    for (size_t i = 0; i < json_array_size(list); i++) {
        if (json_equal(json_array_get(list, i), whom)) {
            return;
        }
    }
    if (json_is_string(whom)) {
        (void)json_array_append(list, whom);
    }
}

json_t *protection_trusts(const json_t *health)
{
    json_t *list = json_array();
    const json_t *member;
    size_t i;

    json_array_foreach(json_object_get(health, "nodes"), i, member)
    {
        add_trusted(list, member);
    }
    json_array_foreach(json_object_get(health, "cas_members"), i, member)
    {
        add_trusted(list, member);
    }
    add_trusted(list, json_object_get(health, "cas_self"));
    json_array_foreach(json_object_get(health, "gateways"), i, member)
    {
        add_trusted(list, member);
    }
    return list;
}

__attribute__((format(printf, 2, 3))) static void append(struct protection *p, const char *format,
                                                         ...)
{
    const size_t at = strlen(p->detail);
    va_list args;

    va_start(args, format);
    (void)vsnprintf(p->detail + at, sizeof(p->detail) - at, format, args);
    va_end(args);
}

static void append_trusts(const json_t *health, struct protection *p)
{
    json_t *list = protection_trusts(health);

    for (size_t i = 0; i < json_array_size(list); i++) {
        append(p, "%s trusts %s", i == 0 ? ". That" : ", and",
               json_string_value(json_array_get(list, i)));
    }
    json_decref(list);
}

/* When the last certificate of an unprotected gateway ends; 0 if there is none. */
static uint64_t open_gateways_until(const json_t *health)
{
    const json_t *gateway;
    uint64_t until_s = 0;
    size_t i;

    json_array_foreach(json_object_get(health, "gateways"), i, gateway)
    {
        if (!field_flag(gateway, "protected") && field_unsigned(gateway, "until") > until_s) {
            until_s = field_unsigned(gateway, "until");
        }
    }
    return until_s;
}

/* One sentence for each part that is open. */
static void append_remedies(const json_t *health, struct protection *p)
{
    const json_t *parts = json_object_get(health, "protected_parts");
    const long long unattested = field_number(health, "gateways_unattested");
    const uint64_t until_s = open_gateways_until(health);
    const char *role;
    json_t *weakness;
    char when[32];

    if (json_is_false(json_object_get(parts, "replicas"))) {
        append(p, ". Replicas are open: %s",
               field_number(health, "joined") == 0 ? "none has joined yet"
                                                   : "start each in a TEE, without debugging");
    }
    if (json_is_false(json_object_get(parts, "cas"))) {
        append(p,
               ". The CAS is open: its host may have its keys, so bootstrap a new cluster in TEEs");
    }
    if (until_s != 0) {
        append(p,
               ". Gateways are open: start each in a TEE, without debugging; the present "
               "certificates count until %s, or until 'avocado rotate ca --now'",
               attest_time_format(until_s, when));
    }
    if (unattested != 0) {
        append(p,
               ". %lld client%s may act as a gateway without attestation: see 'avocado client "
               "list', and run 'avocado client grant NAME --no-gateway'",
               unattested, unattested == 1 ? "" : "s");
    }
    json_object_foreach(json_object_get(health, "policy_weak_roles"), role, weakness)
    {
        append(p, ". The policy's role %s admits %s evidence: remove that rule", role,
               json_string_value(weakness));
    }
}

static const char *title_of(const json_t *health, json_t *by_tee, bool has_software)
{
    const char *tee;
    json_t *names;

    if (field_flag(health, "protected")) {
        return "PROTECTED";
    }
    if (has_software) {
        return "SOFTWARE, NOT PROTECTED";
    }
    json_object_foreach(by_tee, tee, names)
    {
        if (strstr(tee, "-debug") != NULL) {
            return "DEBUG MODE, NOT PROTECTED";
        }
    }
    if (field_number(health, "gateways_unattested") != 0 ||
        json_object_size(json_object_get(health, "policy_weak_roles")) != 0) {
        return "NOT PROTECTED";
    }
    return "PROTECTION UNKNOWN";
}

struct protection protection_of(const json_t *health, bool a_node_says_software)
{
    json_t *by_tee = members_by_tee(health), *names;
    const size_t kinds = json_object_size(by_tee);
    const bool has_software =
        json_object_get(by_tee, "software") != NULL || (kinds == 0 && a_node_says_software);
    struct protection p = {.is_protected = field_flag(health, "protected"),
                           .title = title_of(health, by_tee, has_software)};
    const char *tee;

    if (kinds <= 1 && has_software) {
        append(&p, "the machines' administrators can read the data; only TEEs prevent that");
    } else if (kinds == 0) {
        append(&p, "only the CAS knows the members' evidence, and %s",
               health == NULL ? "it does not answer" : "no member has joined yet");
    } else {
        json_object_foreach(by_tee, tee, names)
        {
            append(&p, "%s%s for %s", p.detail[0] == '\0' ? "the evidence is " : "; ", tee,
                   json_string_value(names));
        }
        p.detail[MEMBERS_TEXT_MAX] = '\0';
        append_trusts(health, &p);
        append_remedies(health, &p);
    }
    if (p.is_protected && !field_is(health, "policy_milan", "")) {
        append(&p, ". That does not hold against the administrator of an AMD Milan");
    }
    if (p.is_protected && field_flag(health, "policy_any_processor")) {
        append(&p, ". Anybody's processor can join, until 'avocado policy pin'");
    }
    json_decref(by_tee);
    return p;
}

const char *protection_tee(const json_t *health, uint64_t node, uint64_t incarnation)
{
    const json_t *member;
    size_t i;

    json_array_foreach(json_object_get(health, "nodes"), i, member)
    {
        if (field_unsigned(member, "node") == node && !field_is(member, "tee", "") &&
            (incarnation == 0 || field_unsigned(member, "incarnation") == incarnation)) {
            return field_text(member, "tee");
        }
    }
    return "unknown";
}
