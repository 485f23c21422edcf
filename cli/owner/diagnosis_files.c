// SPDX-License-Identifier: Apache-2.0
/* The files of a diagnosis. The archive is made from a fixed list of names, and never from the
 * content of a folder, so that no key of the owner's can get into it. */
#include "cli/owner/diagnosis.h"

#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/evidence/evidence_internal.h"

#include <errno.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { NAME_SIZE = 100, FILE_MAX = 8 << 20, TAR_BLOCK = 512 };
enum {
    FINDINGS,
    EVIDENCE,
    TPM_LOG,
    TDX_LOG,
    COLLATERAL,
    VM_FILES_N = COLLATERAL + EVIDENCE_FILES_N
};

static const char lists_file[] = "guest.txt", summary_file[] = "diagnosis/summary.json";

static const char *vm_file(uint32_t index, size_t file, char to[static NAME_SIZE])
{
    static const char *const names[COLLATERAL] = {"findings.json", "evidence.bin",
                                                  "event-log-tpm.bin", "event-log-tdx.bin"};

    if (file < COLLATERAL) {
        (void)snprintf(to, NAME_SIZE, "diagnosis/vm%u/%s", index + 1, names[file]);
    } else {
        (void)snprintf(to, NAME_SIZE, "diagnosis/vm%u/collateral/%s", index + 1,
                       evidence_file_name(file - COLLATERAL));
    }
    return to;
}

/* ---- saving ---- */

static bool save(const char *dir, const char *name, const void *p, size_t n)
{
    char path[OWNER_PATH_MAX];

    if (owner_home_path(dir, name, path)[0] == '\0') {
        errno = ENAMETOOLONG;
        return false;
    }
    for (char *slash = path + strlen(dir); (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
        *slash = '\0';
        if (!mkdir_flushed(AT_FDCWD, path, 0755) && errno != EEXIST) {
            return false;
        }
    }
    return replace_file(AT_FDCWD, path, 0644 | REPLACE_NO_FLUSH, p, n);
}

static bool save_json(const char *dir, const char *name, const json_t *json)
{
    char *text = json_dumps(json, JSON_INDENT(2));
    const bool is_saved = text != NULL && save(dir, name, text, strlen(text));

    free(text);
    return is_saved;
}

/* Without valid base64, a file of an earlier boot is removed. */
static bool save_base64(const char *dir, const char *name, const json_t *text)
{
    char path[OWNER_PATH_MAX];
    uint8_t *p = NULL;
    size_t n = 0;
    bool is_saved;

    if (json_is_string(text)) {
        p = evidence_unbase64(json_string_value(text), json_string_length(text), &n);
    }
    if (p == NULL) {
        return unlink(owner_home_path(dir, name, path)) == 0 || errno == ENOENT;
    }
    is_saved = save(dir, name, p, n);
    free(p);
    return is_saved;
}

bool diagnosis_save_vm(const char *dir, uint32_t index, const struct diagnosis_vm *vm)
{
    const json_t *collateral = json_object_get(vm->evidence, "collateral");
    const json_t *content[VM_FILES_N] = {[EVIDENCE] = json_object_get(vm->evidence, "evidence"),
                                         [TPM_LOG] = json_object_get(vm->logs, "tpm"),
                                         [TDX_LOG] = json_object_get(vm->logs, "tdx")};
    char name[NAME_SIZE];
    bool is_saved = save_json(dir, vm_file(index, FINDINGS, name), vm->findings);

    for (size_t i = 0; i < EVIDENCE_FILES_N; i++) {
        content[COLLATERAL + i] = json_object_get(collateral, evidence_file_name(i));
    }
    for (size_t file = EVIDENCE; is_saved && file < VM_FILES_N; file++) {
        is_saved = save_base64(dir, vm_file(index, file, name), content[file]);
    }
    return is_saved;
}

bool diagnosis_save_summary(const char *dir, const json_t *summary)
{
    return save_json(dir, summary_file, summary);
}

void diagnosis_keep_lists(const char *dir, const char *const *paths, size_t n)
{
    char *all = NULL;
    size_t all_n = 0;
    FILE *f = open_memstream(&all, &all_n);

    for (size_t i = 0; f != NULL && i < n; i++) {
        char *text = NULL;

        if (owner_read_text(paths[i], &text, &(struct explain){{0}}) == OK) {
            (void)fprintf(f, "%s\n", text);
        }
        free(text);
    }
    if (f == NULL || fclose(f) != 0 || !save(dir, lists_file, all, all_n)) {
        cli_error("warning: cannot write %s/%s, which a diagnosis needs: %s", dir, lists_file,
                  strerror(errno));
    }
    free(all);
}

char *diagnosis_read_lists(const char *dir)
{
    char path[OWNER_PATH_MAX];
    uint8_t *text = NULL;
    size_t n = 0;

    (void)slurp_at(AT_FDCWD, owner_home_path(dir, lists_file, path), FILE_MAX, &text, &n);
    return (char *)text;
}

/* ---- the archive, in the format ustar of POSIX ---- */

static bool write_tar_header(int fd, const char *name, size_t size)
{
    enum { MODE = 100, SIZE = 124, TIME = 136, SUM = 148, TYPE = 156, MAGIC = 257 };
    char header[TAR_BLOCK] = {0};
    unsigned sum = 0;

    (void)snprintf(header, NAME_SIZE, "%s", name);
    for (size_t at = MODE; at < SIZE; at += 8) { /* The user and the group follow the mode. */
        (void)snprintf(header + at, 8, "%07o", at == MODE ? 0644U : 0U);
    }
    (void)snprintf(header + SIZE, 12, "%011o", (unsigned)size);
    (void)snprintf(header + TIME, 12, "%011o", (unsigned)time(NULL));
    memset(header + SUM, ' ', 8);
    header[TYPE] = '0';
    (void)snprintf(header + MAGIC, 9, "ustar%c00", '\0');
    for (size_t i = 0; i < sizeof(header); i++) {
        sum += (uint8_t)header[i];
    }
    (void)snprintf(header + SUM, 7, "%06o", sum % 01000000);
    return write_fully(fd, header, sizeof(header));
}

/* Skips a file that does not exist, and follows no link to another file. */
static bool pack_file(int fd, const char *dir, const char *name, const char *name_in_archive)
{
    static const uint8_t padding[TAR_BLOCK];
    char path[OWNER_PATH_MAX];
    const int from = open(owner_home_path(dir, name, path), O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    uint8_t *p = NULL;
    size_t n = 0;
    bool is_packed;

    if (from < 0) {
        return errno == ENOENT || errno == ELOOP;
    }
    is_packed = slurp(from, FILE_MAX, &p, &n) == SLURP_OK &&
                write_tar_header(fd, name_in_archive, n) && write_fully(fd, p, n) &&
                write_fully(fd, padding, (TAR_BLOCK - n % TAR_BLOCK) % TAR_BLOCK);
    free(p);
    (void)close(from);
    return is_packed;
}

bool diagnosis_pack(const char *dir, const char *archive)
{
    static const uint8_t end[2 * TAR_BLOCK];
    struct replacement r;
    char name[NAME_SIZE];
    bool is_packed;

    if (!replace_begin(&r, AT_FDCWD, archive, 0644)) {
        return false;
    }
    is_packed = pack_file(r.fd, dir, summary_file, summary_file) &&
                pack_file(r.fd, dir, lists_file, "diagnosis/guest.txt");
    for (uint32_t i = 0; i < CAS_GUESTS_MAX; i++) {
        for (size_t file = 0; is_packed && file < VM_FILES_N; file++) {
            (void)vm_file(i, file, name);
            is_packed = pack_file(r.fd, dir, name, name);
        }
    }
    is_packed = is_packed && write_fully(r.fd, end, sizeof(end)) && replace_commit(&r);
    replace_end(&r);
    return is_packed;
}
