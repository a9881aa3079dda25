package impatient

import (
	"bytes"
	"time"
)

var nodeCalls = []call{
	{"Node.Ready", func(c *caller) error { return c.Ready(c.ctx()) }},
	{"Node.CheckReady", func(c *caller) error { return c.CheckReady(c.ctx()) }},
	{"Node.Session", func(c *caller) error { return errOf(c.Session(c.ctx())) }},
	{"Node.Limits", func(c *caller) error { return errOf(c.Limits(c.ctx())) }},
	{"Node.SetLimits", func(c *caller) error {
		limits := must(c.Limits(c.patient))
		return c.SetLimits(c.ctx(), limits)
	}},
	{"Node.Backup", func(c *caller) error {
		var backup bytes.Buffer
		defer backup.Reset() // the race detector reports a later write
		return c.Backup(c.ctx(), &backup)
	}},
	{"Node.Checkup", func(c *caller) error {
		c.Checkup(c.ctx())
		return nil
	}},
	{"Node.CheckPeers", func(c *caller) error {
		c.CheckPeers(c.ctx(), c.peer())
		return nil
	}},
	{"Node.WatchMembers", func(c *caller) error { return follow(c, c.WatchMembers(c.ctx())) }},
	{"Node.WatchTags", func(c *caller) error { return follow(c, c.WatchTags(c.ctx())) }},
	{"Node.WatchPeers", func(c *caller) error { return follow(c, c.WatchPeers(c.ctx())) }},
	{"Node.WatchTimeline", func(c *caller) error { return follow(c, c.WatchTimeline(c.ctx(), time.Time{})) }},
}
