//go:build !linux

package supervise

import "os"

func openMarks() *os.File { return nil }

func (*LocalGroup) mark(int64) (remove func(), ok bool) { return func() {}, false }

func (*LocalGroup) othersMark(int64) bool { return false }
