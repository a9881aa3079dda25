package sysrand

import _ "unsafe" // for go:linkname

//go:linkname seededRand runtime.seededRand
func seededRand() uint64

// seededRead replaces the random bytes of the operating system.
func seededRead(b []byte) {
	for i := range b {
		b[i] = byte(seededRand())
	}
}
