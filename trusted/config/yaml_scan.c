// SPDX-License-Identifier: Apache-2.0
#include "trusted/config/yaml_scan.h"

#include "trusted/config/explain.h"

#include <stdcountof.h>
#include <string.h>
#include <yaml.h>

struct search {
    const char *key;
    uint32_t nth;
    uint32_t seen, nth_line, last_line;
};

struct walk {
    struct yaml_scan *scan; /* NULL in a search */
    struct search *search;
    struct yaml_leeway leeway;
    bool is_long;
    struct explain *why;
    uint32_t documents, depth;
    struct {
        bool is_mapping, key_is_next;
    } level[YAML_DEPTH_MAX + 1]; /* [0]: the document */
};

static uint32_t line_of(yaml_mark_t mark)
{
    return (uint32_t)mark.line + 1;
}

static enum err refuse(const struct walk *w, yaml_mark_t at, const char *what)
{
    explain(w->why, "line %u: %s", line_of(at), what);
    return ERR_MALFORMED;
}

/* A node ends or a scalar stands: in a mapping, keys and values alternate. */
static void step_over(struct walk *w)
{
    w->level[w->depth].key_is_next ^= w->level[w->depth].is_mapping;
}

static void consider(struct search *s, const char *key, uint32_t line)
{
    if (strncmp(key, s->key, YAML_KEY_LEN) == 0) {
        s->nth_line = s->seen++ == s->nth ? line : s->nth_line;
        s->last_line = line;
    }
}

static enum err on_key(struct walk *w, const yaml_event_t *e)
{
    const char *text = (const char *)e->data.scalar.value;
    size_t n = e->data.scalar.length < YAML_KEY_LEN ? e->data.scalar.length : YAML_KEY_LEN;
    struct yaml_scan *s = w->scan;

    if (w->search != NULL) {
        consider(w->search, text, line_of(e->start_mark));
    } else if (s->keys_n < YAML_KEYS_MAX) {
        memcpy(s->keys[s->keys_n].name, text, n);
        s->keys[s->keys_n].name[n] = '\0';
        s->keys[s->keys_n++].line = line_of(e->start_mark);
    } else if (w->leeway.may_be_long) {
        w->is_long = true;
    } else {
        return refuse(w, e->start_mark, "too many keys; is it the right file?");
    }
    return OK;
}

static bool is_refused_tag(const struct walk *w, const yaml_char_t *tag)
{
    static const char *const ignored[] = {"!", YAML_STR_TAG, YAML_INT_TAG, YAML_SEQ_TAG,
                                          YAML_MAP_TAG};

    for (size_t i = 0; tag != NULL && i < countof(ignored); i++) {
        if (strcmp((const char *)tag, ignored[i]) == 0) {
            return !w->leeway.may_have_tags;
        }
    }
    return tag != NULL;
}

static enum err on_scalar(struct walk *w, const yaml_event_t *e)
{
    const char *text = (const char *)e->data.scalar.value;
    size_t n = e->data.scalar.length;

    if (e->data.scalar.anchor != NULL || is_refused_tag(w, e->data.scalar.tag)) {
        return refuse(w, e->start_mark, "anchors and tags are not permitted; write the value out");
    }
    if (memchr(text, '\0', n) != NULL) {
        return refuse(w, e->start_mark, "a zero byte inside a value is not permitted; remove it");
    }
    if (w->level[w->depth].key_is_next) {
        TRY(on_key(w, e));
    }
    step_over(w);
    return OK;
}

static enum err on_open(struct walk *w, const yaml_event_t *e)
{
    bool is_mapping = e->type == YAML_MAPPING_START_EVENT;
    const yaml_char_t *anchor =
        is_mapping ? e->data.mapping_start.anchor : e->data.sequence_start.anchor;
    const yaml_char_t *tag = is_mapping ? e->data.mapping_start.tag : e->data.sequence_start.tag;

    if (anchor != NULL || is_refused_tag(w, tag)) {
        return refuse(w, e->start_mark, "anchors and tags are not permitted; write the value out");
    }
    if (w->level[w->depth].key_is_next) {
        return refuse(w, e->start_mark, "a key must be a plain word");
    }
    if (w->depth == YAML_DEPTH_MAX) {
        return refuse(w, e->start_mark, "nested too deeply; check indentation and brackets");
    }
    w->depth++;
    w->level[w->depth].is_mapping = is_mapping;
    w->level[w->depth].key_is_next = is_mapping;
    return OK;
}

static enum err on_event(struct walk *w, const yaml_event_t *e)
{
    switch (e->type) {
    case YAML_DOCUMENT_START_EVENT:
        if (w->documents++ > 0) {
            return refuse(w, e->start_mark, "a second document; permitted is one in a file");
        }
        return OK;
    case YAML_ALIAS_EVENT:
        return refuse(w, e->start_mark, "aliases are not permitted; write the value out");
    case YAML_SCALAR_EVENT:
        return on_scalar(w, e);
    case YAML_SEQUENCE_START_EVENT:
    case YAML_MAPPING_START_EVENT:
        return on_open(w, e);
    case YAML_SEQUENCE_END_EVENT:
    case YAML_MAPPING_END_EVENT:
        w->depth--;
        step_over(w);
        return OK;
    case YAML_NO_EVENT:
    case YAML_STREAM_START_EVENT:
    case YAML_STREAM_END_EVENT:
    case YAML_DOCUMENT_END_EVENT:
        return OK;
    }
    return OK;
}

static enum err refuse_text(const yaml_parser_t *p, const char *text, size_t n, struct explain *why)
{
    unsigned line = 1;

    if (p->error != YAML_READER_ERROR) {
        explain(why, "line %u: not YAML: %s; check indentation, quotes and brackets",
                line_of(p->problem_mark), p->problem == NULL ? "unreadable" : p->problem);
        return ERR_MALFORMED;
    }
    /* Bytes that are no text have no place in the document yet, only one in the file. */
    for (size_t i = 0; i < n && i < p->problem_offset; i++) {
        line += text[i] == '\n' ? 1 : 0;
    }
    explain(why, "line %u: no UTF-8 text: %s; save the file as UTF-8", line, p->problem);
    return ERR_MALFORMED;
}

static enum err walk(struct walk *w, const char *text, size_t n)
{
    struct explain *why = w->why;
    enum err err = OK;
    bool at_end = false;
    yaml_parser_t parser;

    if (yaml_parser_initialize(&parser) == 0) {
        explain(why, "out of memory");
        return ERR_MALFORMED;
    }
    yaml_parser_set_input_string(&parser, (const unsigned char *)text, n);
    while (err == OK && !at_end) {
        yaml_event_t event;

        if (yaml_parser_parse(&parser, &event) == 0) {
            err = refuse_text(&parser, text, n, why);
            break;
        }
        at_end = event.type == YAML_STREAM_END_EVENT;
        err = on_event(w, &event);
        yaml_event_delete(&event);
    }
    yaml_parser_delete(&parser);
    if (err == OK && w->documents == 0) {
        explain(why, "the file is empty");
        err = ERR_MALFORMED;
    }
    return err;
}

enum err yaml_scan_with(struct yaml_leeway leeway, const char *text, size_t n,
                        struct yaml_scan *ret, struct explain *why)
{
    struct yaml_scan scan = {0};
    struct walk w = {.scan = &scan, .leeway = leeway, .why = why};

    TRY(walk(&w, text, n));
    scan.long_text = w.is_long ? text : NULL;
    scan.long_n = w.is_long ? n : 0;
    *ret = scan;
    return OK;
}

static struct search search(const struct yaml_scan *s, const char *key, uint32_t nth)
{
    struct search found = {.key = key, .nth = nth};

    if (s->long_text != NULL) {
        (void)walk(&(struct walk){.search = &found}, s->long_text, s->long_n);
        return found;
    }
    for (uint32_t i = 0; i < s->keys_n; i++) {
        consider(&found, s->keys[i].name, s->keys[i].line);
    }
    return found;
}

uint32_t yaml_scan_line(const struct yaml_scan *s, const char *key, uint32_t nth)
{
    return search(s, key, nth).nth_line;
}

uint32_t yaml_scan_last_line(const struct yaml_scan *s, const char *key)
{
    return search(s, key, 0).last_line;
}
