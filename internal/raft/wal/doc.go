// Package wal is the Raft log on disk: entries and the HardState, written in
// batches, each of which becomes durable with at most one fdatasync.
//
// # Files
//
// The directory holds segments, named by their generation in hexadecimal:
//
//	00000007.wal    a segment: a part of the log, or empty and prepared for later
//	00000003.spare  a former segment, for reuse
//	00000008.tmp    a new segment that is being filled with zeros
//
// Generations count up by one, and each is used once. Segments are prepared in advance and filled
// with zeros, or reuse the content of a spare segment, because fdatasync is fastest where neither
// length nor extents change. A file gets its name as a segment only when its header is durable.
//
// # Sectors
//
// A segment consists of sectors of 512 bytes. All numbers are little endian. The first sector is the header:
//
//	"kith-wal" | version, 4 bytes | generation, 4 | number of sectors, 4 | zeros | CRC-32C, 4
//
// The other sectors hold batches. A batch is what one call writes. It begins with a new sector and
// fills as many as it needs:
//
//	CRC-32C, 4 bytes | generation, 4 | mark, 4 | 500 bytes of the batch, or zeros after its end
//
// The checksum starts from the sector's number in the file and covers the rest of the sector. The mark is the number
// of bytes of the batch from this sector on; its highest bit marks the first sector of a batch. Acknowledged sectors
// are never written again in a generation.
//
// # Batches
//
// A batch begins with its kind (1 byte), the chain (4), which is the CRC-32C of the checksums of all sectors before
// it, through all segments, and synced (4): the number of the first sector of this segment that may not have been
// durable when the batch was written. Then, by kind:
//
//	1 begin    where the previous segment ended, 4 (a sector's number) | index of the last entry, 8 |
//	           index and term of the entry before the first, 16 | state: term, vote, commit, 24
//	2 reset    the same; all earlier entries are dropped
//	3 append   0, or 1 and a state, 24 | number of entries | index of the first | entries:
//	           term | type, 1 | length of the data | data          (numbers without a length are varints)
//	4 compact  index and term of the entry before the first, 16
//
// Every segment begins with a batch of kind begin or reset, which repeats the state, so that
// earlier segments can be removed: oldest first, when all their entries are compacted or
// overwritten. A batch has at most 1 GiB; a batch that does not fit into a segment gets a longer
// segment. The last 8 sectors of a segment are reserved for batches of kind compact, so that a full
// disk does not prevent the log from freeing space.
//
// # A torn tail is not damage
//
// After a crash, any part of the writes that were not synced may be on the disk, sector by
// sector and in any order. A sector is therefore
//
//	current   if the checksum is right, and the generation is the segment's
//	stale     if it is all zeros, or the checksum is right and the generation an older one
//	damaged   otherwise
//
// A batch was acknowledged only after all of its sectors were on the disk, and all earlier batches
// too. Where no complete batch begins, the reader decides:
//
//   - One of the batch's sectors is stale: the batch was never acknowledged, nor anything after it.
//     This is the end of the log. If current sectors follow, the tail is torn: they are overwritten
//     with zeros and synced before anything is appended.
//   - No sector is stale, but some are damaged, or the first one is: no crash does that. The log is
//     refused, even if it is the very last batch.
//   - The tail is torn, but a later batch says in synced that this place was durable: the disk
//     lost what it had confirmed. The log is refused.
//
// Only the last segment can have a torn tail, because each one is synced before the next begins.
// Anything that is missing elsewhere is damage. The generation in each sector prevents old content
// of a reused file from being read as a part of the log (S4).
//
// Two cases cannot be recognised. If a disk loses exactly the last sectors that it had confirmed,
// as a whole, they look as if they had never been written. And if a disk can tear sectors, the log
// may be refused although truncating it would have been correct.
//
// # After a failure
//
// When a write or a sync fails, the content of the disk is unknown: the system may still
// return what it could not save. The log rejects all further writes, and the node must not use these files
// again (S3, S4); the caller records that. If the caller cannot even record it, the node keeps its
// state, and rewrites the end of the log at its next start.
//
// # When a resource runs out
//
// When disk space, a quota, file descriptors or memory run out, the log waits
// (Options.Wait) and then continues; nothing that was acknowledged is in danger:
//
//   - Preparing the next segment does not touch the log. The directory, the prepared segment and up
//     to 4 that will be reused stay open, so that the log can write another 16 to 80 MiB without
//     new file descriptors.
//   - A write into a prepared segment can fail on file systems that copy on write, such as btrfs.
//     It is repeated.
//   - A sync can fail for the same reason. The system may then drop what it should have saved, so
//     a second sync alone proves nothing. The log keeps every byte since the last
//     successful sync, writes all of them again, and continues only after a successful sync. Any
//     other error of a sync is final.
//
// [Open] also rewrites and syncs any data that an earlier process may have left without a
// successful sync.
package wal
