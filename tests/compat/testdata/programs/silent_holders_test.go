package programs

import (
	"crypto/rand"
	"testing"
	"time"
)

// No leader gets large packets through to the holder. It is near, so it must not renew for longer.
func TestHolderIsBehindWrongMTU(t *testing.T) {
	run(t, func(p *program) {
		p.hold("bravo")
		p.takeover(func() {
			p.DropLargePackets("alpha", "bravo")
			p.DropLargePackets("charlie", "bravo")

			value := make([]byte, 4<<10)
			rand.Read(value)
			_, err := p.Node("alpha").KV().Set(p.t.Context(), "large", value)
			p.must(err)
		}, p.standBy)
		p.Heal()
	})
}

// One busy voter must not stretch the session of an idle holder as far as two do.
func TestHolderLosesPowerBesideBusyVoter(t *testing.T) {
	run(t, func(p *program) {
		busy, ok := any(p).(interface{ SetSchedulingDelay(string, time.Duration) })
		if !ok {
			p.t.Fatal("releases before 0.7.0 cannot simulate a busy node")
		}

		p.observe("web")
		p.hold("web")
		for step := range time.Duration(20) {
			busy.SetSchedulingDelay("bravo", (step+1)*time.Second/20)
			time.Sleep(time.Second)
		}
		time.Sleep(10 * time.Second)

		p.takeover(func() { p.PowerOff("web") }, p.standBy)
		p.Heal()
		p.restart("web")
	})
}
