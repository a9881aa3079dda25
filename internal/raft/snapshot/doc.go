// Package snapshot stores snapshots of the state in files. After a crash a snapshot is
// complete or absent, and damage is detected when it is read.
//
// # Files
//
// The directory holds one file for each snapshot, named by the index and the term
// of the last entry in it, in hexadecimal:
//
//	0000000000000abc-0000000000000007.snap
//
// A snapshot is written to a file whose name ends in ".tmp", synced and renamed, and then the
// directory is synced. [OpenStore] removes files that a crash left unfinished.
//
// # Format
//
// All numbers are little endian. The checksums are CRC-32C, and each continues from the previous
// checksum, so that blocks cannot be exchanged, moved, left out or taken from another file.
//
//	header    "kithsnap" | version, 4 bytes | index, 8 | term, 8 | checksum, 4
//	block     length, 4, from 1 to 1 MiB | checksum of length and data, 4 | data
//	…
//	trailer   zero, 4 | checksum of zero and total, 4 | total bytes of data, 8
//
// Nothing follows the trailer. Other nodes receive the file as it is, and verify it before they use it.
package snapshot
