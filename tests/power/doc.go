// Package power cuts the power of agents on real file systems. It has tests only.
//
// Each machine has an image with ext4 or xfs on a loop device. A cut kills all processes, shuts the
// file systems down without a flush, and mounts them again. The images keep every block that the
// kernel has written, so a cut loses no drive's cache and tears no sector.
//
// The kernel reports each fsync of the unchanged kith command to the test. The test holds one back,
// and cuts the power while it waits. As a control, each phase also runs with fsyncs that do nothing,
// and must then lose data.
//
// The tests need root and Linux 5.19, and are part of the release check:
//
//	make test-power
//	make test-power ARGS='-run TestCuts/xfs/restore'
package power
