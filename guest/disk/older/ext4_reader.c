// SPDX-License-Identifier: Apache-2.0
/* An I/O manager for libext2fs that reads from a device, and never beyond the file system. */
#include "guest/disk/older/ext4_reader.h"

#include "common/check.h"

#include <stdlib.h>

enum {
    LOG_BLOCK_SIZE = 2, /* 1024 << 2 */
    INODE_BYTES = 256,
    DESCRIPTOR_BYTES = 64,
    GROUP_MAX = 8 * VOLUME_BLOCK, /* blocks or inodes; each bitmap is one block */
    INCOMPATIBLE_FEATURES = EXT2_FEATURE_INCOMPAT_FILETYPE | EXT3_FEATURE_INCOMPAT_EXTENTS |
                            EXT4_FEATURE_INCOMPAT_64BIT | EXT4_FEATURE_INCOMPAT_FLEX_BG,
    READ_ONLY_FEATURES = EXT2_FEATURE_RO_COMPAT_SPARSE_SUPER | EXT2_FEATURE_RO_COMPAT_LARGE_FILE |
                         EXT4_FEATURE_RO_COMPAT_HUGE_FILE | EXT4_FEATURE_RO_COMPAT_GDT_CSUM |
                         EXT4_FEATURE_RO_COMPAT_DIR_NLINK,
};

struct reader {
    struct struct_io_channel channel;
    const struct device *device;
    struct ext2_super_block super;
};

/* libext2fs passes only a name to the function that opens a channel. */
static struct reader *opening;

/* Release 0.5 formatted all disks with the same options. */
static bool is_of_release_0_5(struct ext2_super_block *s, uint64_t device_bytes)
{
    return s->s_log_block_size == LOG_BLOCK_SIZE && s->s_log_cluster_size == LOG_BLOCK_SIZE &&
           s->s_first_data_block == 0 && s->s_rev_level == EXT2_DYNAMIC_REV &&
           s->s_inode_size == INODE_BYTES && s->s_desc_size == DESCRIPTOR_BYTES &&
           s->s_blocks_per_group == GROUP_MAX && s->s_clusters_per_group == GROUP_MAX &&
           s->s_inodes_per_group <= GROUP_MAX && s->s_reserved_gdt_blocks == 0 &&
           s->s_feature_incompat == INCOMPATIBLE_FEATURES &&
           (s->s_feature_ro_compat & ~(uint32_t)READ_ONLY_FEATURES) == 0 &&
           ext2fs_blocks_count(s) <= device_bytes / VOLUME_BLOCK;
}

/* A negative count is in bytes. */
static errcode_t read_blocks64(io_channel channel, unsigned long long block, int count, void *to)
{
    struct reader *r = channel->private_data;
    const uint64_t blocks = ext2fs_blocks_count(&r->super);

    if (channel->block_size == SUPERBLOCK_OFFSET && block == 1 && count == -SUPERBLOCK_SIZE) {
        memcpy(to, &r->super, SUPERBLOCK_SIZE);
        return 0;
    }
    if (channel->block_size != VOLUME_BLOCK || count < 0 || block > blocks ||
        (uint64_t)count > blocks - block) {
        return EXT2_ET_SHORT_READ;
    }
    r->device->read(r->device->context, block * VOLUME_BLOCK,
                    (struct mbytes){to, (size_t)count * VOLUME_BLOCK});
    return 0;
}

static errcode_t read_blocks(io_channel channel, unsigned long block, int count, void *to)
{
    return read_blocks64(channel, block, count, to);
}

static errcode_t set_block_size(io_channel channel, int size)
{
    channel->block_size = size;
    return 0;
}

static errcode_t flush_nothing(io_channel channel)
{
    (void)channel;
    return 0;
}

static errcode_t open_channel(const char *name, int flags, io_channel *ret)
{
    (void)name;
    (void)flags;
    *ret = &opening->channel;
    opening = NULL;
    return 0;
}

static errcode_t close_channel(io_channel channel)
{
    free(channel->private_data);
    return 0;
}

ext2_filsys ext4_open(const struct device *device)
{
    static struct struct_io_manager manager = {.magic = EXT2_ET_MAGIC_IO_MANAGER,
                                               .name = "device",
                                               .open = open_channel,
                                               .close = close_channel,
                                               .set_blksize = set_block_size,
                                               .read_blk = read_blocks,
                                               .read_blk64 = read_blocks64,
                                               .flush = flush_nothing};
    const uint64_t device_bytes = device->size(device->context);
    struct reader *r = calloc(1, sizeof(*r));
    ext2_filsys ext4 = NULL;

    CHECK(r != NULL);
    r->channel = (struct struct_io_channel){
        .magic = EXT2_ET_MAGIC_IO_CHANNEL, .manager = &manager, .refcount = 1, .private_data = r};
    r->device = device;
    opening = r;
    if (device_bytes >= VOLUME_BLOCK) {
        device->read(device->context, SUPERBLOCK_OFFSET,
                     (struct mbytes){(uint8_t *)&r->super, SUPERBLOCK_SIZE});
    }
    if (is_of_release_0_5(&r->super, device_bytes) &&
        ext2fs_open("disk", EXT2_FLAG_64BITS, 0, 0, &manager, &ext4) != 0) {
        ext4 = NULL;
    }
    free(opening); /* It is NULL if libext2fs has taken the channel. */
    opening = NULL;
    return ext4;
}
