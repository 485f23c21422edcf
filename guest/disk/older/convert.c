// SPDX-License-Identifier: Apache-2.0
#include "guest/disk/older/convert.h"

#include "guest/disk/older/ext4_reader.h"
#include "guest/disk/table.h"

#include <stdlib.h>

static const char DAMAGED[] =
    "it cannot be read as the ext4 of release 0.5; if that persists, attach a new disk";
static const char FULL[] = "it is too full to be converted; enlarge it";

struct conversion {
    ext2_filsys ext4;
    struct volume *volume;    /* its free space is what ext4 does not use */
    struct extents unclaimed; /* what ext4 uses, and no converted file has yet */
    struct file *folder;      /* the one being listed */
    ext2_ino_t inodes[VOLUME_FILES_MAX];
    const char *error;
};

static bool find_used_blocks(struct conversion *c)
{
    const blk64_t last = ext2fs_blocks_count(c->ext4->super) - 1;
    blk64_t start, end = 1;

    while (end <= last &&
           ext2fs_find_first_set_block_bitmap2(c->ext4->block_map, end, last, &start) == 0) {
        if (ext2fs_find_first_zero_block_bitmap2(c->ext4->block_map, start, last, &end) != 0) {
            end = last + 1;
        }
        if (!space_take(&c->volume->space, (struct extent){start, end - start})) {
            return false;
        }
        space_add(&c->unclaimed, (struct extent){start, end - start});
    }
    return true;
}

/* The file's blocks from `first` on read as zeros in ext4, whatever they hold. */
static void clear_from(const struct conversion *c, const struct file *f, uint64_t first)
{
    static const uint8_t zeros[VOLUME_BLOCK];

    for (uint64_t i = first; i < f->extents.blocks && i < blocks_for(f->size); i++) {
        file_store(c->volume, f, i * VOLUME_BLOCK, (struct bytes){zeros, VOLUME_BLOCK});
    }
}

static const char *fill_hole(const struct conversion *c, struct file *f, uint64_t end)
{
    const uint64_t first = f->extents.blocks;

    if (!extents_grow(&f->extents, &c->volume->space, end, SIZE_MAX)) {
        return FULL;
    }
    clear_from(c, f, first);
    return NULL;
}

static const char *convert_extent(struct conversion *c, struct file *f,
                                  const struct ext2fs_extent *e)
{
    const struct extent blocks = {e->e_pblk, e->e_len};

    if (e->e_lblk < f->extents.blocks || !space_take(&c->unclaimed, blocks)) {
        return DAMAGED;
    }
    const char *error = fill_hole(c, f, e->e_lblk);

    extents_append(&f->extents, blocks);
    if (error == NULL && (e->e_flags & EXT2_EXTENT_FLAGS_UNINIT) != 0) {
        clear_from(c, f, e->e_lblk);
    }
    return error;
}

static const char *convert_content(struct conversion *c, struct file *f, ext2_ino_t inode)
{
    ext2_extent_handle_t tree;
    struct ext2fs_extent e;
    const char *error = NULL;

    if (ext2fs_extent_open(c->ext4, inode, &tree) != 0) {
        return DAMAGED;
    }
    errcode_t status = ext2fs_extent_get(tree, EXT2_EXTENT_ROOT, &e);

    while (status == 0 && error == NULL) {
        if ((e.e_flags & EXT2_EXTENT_FLAGS_LEAF) != 0 && e.e_len > 0 &&
            e.e_lblk < blocks_for(f->size)) {
            error = convert_extent(c, f, &e);
        }
        status = ext2fs_extent_get(tree, EXT2_EXTENT_NEXT, &e);
    }
    ext2fs_extent_free(tree);
    if (error != NULL) {
        return error;
    }
    return status == EXT2_ET_EXTENT_NO_NEXT ? fill_hole(c, f, blocks_for(f->size)) : DAMAGED;
}

static const char *convert_entry(struct conversion *c, const struct ext2_dir_entry *entry)
{
    const struct bytes name = {(const uint8_t *)entry->name, (size_t)ext2fs_dirent_name_len(entry)};
    const size_t index = c->volume->files_end;
    struct file *f = table_add(c->volume, index, c->folder, name);
    struct ext2_inode inode;

    if (f == NULL || ext2fs_read_inode(c->ext4, entry->inode, &inode) != 0) {
        return DAMAGED;
    }
    c->inodes[index] = entry->inode;
    f->is_folder = LINUX_S_ISDIR(inode.i_mode);
    if (!LINUX_S_ISREG(inode.i_mode)) {
        return f->is_folder ? NULL : DAMAGED;
    }
    f->size = EXT2_I_SIZE(&inode);
    file_start_tail(f);
    return f->size == 0 ? NULL : convert_content(c, f, entry->inode);
}

// NOLINTBEGIN(readability-non-const-parameter,readability-function-size): libext2fs sets these.
static int on_entry(ext2_ino_t folder, int kind, struct ext2_dir_entry *entry, int offset,
                    int block_size, char *block, void *context)
// NOLINTEND(readability-non-const-parameter,readability-function-size)
{
    struct conversion *c = context;

    (void)folder;
    (void)offset;
    (void)block_size;
    (void)block;
    if (kind == DIRENT_OTHER_FILE) {
        c->error = convert_entry(c, entry);
    }
    return c->error == NULL ? 0 : DIRENT_ABORT;
}

static const char *convert_all(struct conversion *c)
{
    if (ext2fs_read_block_bitmap(c->ext4) != 0 || !find_used_blocks(c)) {
        return DAMAGED;
    }
    /* Listing a folder appends its entries, so the loop reaches all folders. */
    for (size_t i = 0; i < c->volume->files_end; i++) {
        c->folder = &c->volume->files[i];
        if (c->folder->is_folder &&
            ext2fs_dir_iterate2(c->ext4, c->inodes[i], 0, NULL, on_entry, c) != 0) {
            return DAMAGED;
        }
        if (c->error != NULL) {
            return c->error;
        }
    }
    return table_install(c->volume) ? NULL : FULL;
}

const char *convert_ext4(const struct device *device)
{
    struct conversion c = {.ext4 = ext4_open(device), .inodes = {EXT2_ROOT_INO}};

    if (c.ext4 == NULL) {
        return DAMAGED;
    }
    /* The repairs of e2fsck must be durable before we write to blocks that they have freed. */
    device->flush(device->context);
    c.volume = table_new(device);
    const char *error = convert_all(&c);

    volume_free(c.volume);
    free(c.unclaimed.list);
    (void)ext2fs_close_free(&c.ext4);
    return error;
}
