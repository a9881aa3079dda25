//go:build !linux

package supervise

import "os"

func openMarks() *os.File { return nil }

func (*LocalGroup) mark(int64) (remove func()) { return func() {} }

func (*LocalGroup) othersMark(int64) bool { return false }
