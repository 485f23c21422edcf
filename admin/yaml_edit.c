// SPDX-License-Identifier: Apache-2.0
#include "admin/yaml_edit.h"

#include "common/decimal.h"

#include <stdarg.h>
#include <yaml.h>

/* libyaml counts characters, not bytes, and leaves out a byte order mark. */
static const char *position(const char *text, yaml_mark_t mark)
{
    text += strncmp(text, "\xEF\xBB\xBF", 3) == 0 ? 3 : 0;
    for (size_t i = 0; i < mark.index && *text != '\0'; i++) {
        do {
            text++;
        } while ((*text & 0xC0) == 0x80);
    }
    return text;
}

/* An item of a list is its own key. NULL: there is no such entry. */
static yaml_node_t *entry_at(yaml_document_t *d, const yaml_node_t *n, size_t i,
                             const yaml_node_t **ret_key)
{
    yaml_node_pair_t pair = {0};

    if (n->type == YAML_MAPPING_NODE &&
        i < (size_t)(n->data.mapping.pairs.top - n->data.mapping.pairs.start)) {
        pair = n->data.mapping.pairs.start[i];
    } else if (n->type == YAML_SEQUENCE_NODE &&
               i < (size_t)(n->data.sequence.items.top - n->data.sequence.items.start)) {
        pair.key = pair.value = n->data.sequence.items.start[i];
    }
    *ret_key = yaml_document_get_node(d, pair.key);
    /* An alias may refer to an earlier node, and so form a cycle. */
    return pair.value - 1 > n - d->nodes.start ? yaml_document_get_node(d, pair.value) : NULL;
}

static const char *scalar_of(const yaml_node_t *n)
{
    return n->type == YAML_SCALAR_NODE ? (const char *)n->data.scalar.value : "";
}

static bool has_brackets(const yaml_node_t *n)
{
    return (n->type == YAML_MAPPING_NODE && n->data.mapping.style == YAML_FLOW_MAPPING_STYLE) ||
           (n->type == YAML_SEQUENCE_NODE && n->data.sequence.style == YAML_FLOW_SEQUENCE_STYLE);
}

/* For libyaml an indented block ends at the next key, behind the comments that belong to that. */
static yaml_mark_t end_of(yaml_document_t *d, const yaml_node_t *n)
{
    const yaml_node_t *last = NULL, *entry, *key;

    for (size_t i = 0; !has_brackets(n) && (entry = entry_at(d, n, i, &key)) != NULL; i++) {
        last = entry;
    }
    return last == NULL ? n->end_mark : end_of(d, last);
}

static bool find_in_text(const char *text, const char *end, char *path, struct yaml_value *ret);

static bool find_in_node(const char *text, yaml_document_t *d, const yaml_node_t *parent,
                         char *path, struct yaml_value *ret)
{
    const char *name = strsep(&path, "/");
    uint64_t i = 0;
    const bool is_number = decimal_prefix(name, SIZE_MAX, &i) != NULL;
    const yaml_node_t *key, *n;

    while ((n = entry_at(d, parent, i++, &key)) != NULL && !is_number &&
           strcmp(scalar_of(key), name) != 0) {
    }
    if (n == NULL) {
        return false;
    }
    *ret = (struct yaml_value){.key = position(text, key->start_mark),
                               .begin = position(text, n->start_mark),
                               .end = position(text, end_of(d, n)),
                               .indent = (int)key->start_mark.column,
                               .is_in_brackets = has_brackets(parent)};
    (void)snprintf(ret->scalar, sizeof(ret->scalar), "%s", scalar_of(n));
    if (path != NULL && *ret->begin == '|') { /* With its indentation it is still the same YAML. */
        return find_in_text(yaml_next_line(ret->begin), ret->end, path, ret);
    }
    return path == NULL || find_in_node(text, d, n, path, ret);
}

static bool find_in_text(const char *text, const char *end, char *path, struct yaml_value *ret)
{
    yaml_parser_t parser;
    yaml_document_t d;
    bool is_found = false;

    if (text >= end || yaml_parser_initialize(&parser) == 0) {
        return false;
    }
    yaml_parser_set_input_string(&parser, (const unsigned char *)text, (size_t)(end - text));
    if (yaml_parser_load(&parser, &d) != 0) {
        const yaml_node_t *root = yaml_document_get_root_node(&d);

        is_found = root != NULL && find_in_node(text, &d, root, path, ret);
        yaml_document_delete(&d);
    }
    yaml_parser_delete(&parser);
    return is_found;
}

bool yaml_find(const char *text, struct yaml_value *ret, const char *path_format, ...)
{
    char path[128];
    va_list args;

    va_start(args, path_format);
    (void)vsnprintf(path, sizeof(path), path_format, args);
    va_end(args);
    return find_in_text(text, text + strlen(text), path, ret);
}

char *yaml_splice(const char *text, const char *begin, const char *end, const char *format, ...)
{
    char *part, *copy;
    va_list args;
    int n;

    va_start(args, format);
    n = vasprintf(&part, format, args);
    va_end(args);
    if (n >= 0) {
        n = asprintf(&copy, "%.*s%s%s", (int)(begin - text), text, part, end);
        free(part);
    }
    return n < 0 ? NULL : copy;
}

const char *yaml_next_line(const char *at)
{
    at += strcspn(at, "\r\n");
    at += *at == '\r';
    return at + (*at == '\n');
}
