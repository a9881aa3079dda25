package programs

import (
	"fmt"
	"testing"
	"time"

	"github.com/kith-go/kith/membership"
)

// Observers in a fleet in which nothing changes. Only the traffic after their start counts.
func TestIdleObservers(t *testing.T) {
	run(t, func(p *program) {
		for i := range 6 {
			p.observe(fmt.Sprint("web-", i))
		}
		time.Sleep(30 * time.Second)
		p.forget()
		time.Sleep(time.Minute)

		for _, node := range p.Nodes() {
			for _, other := range p.Nodes() {
				var err error
				if status := p.Sees(node.Name(), other.Name()); status != membership.StatusAlive {
					err = fmt.Errorf("%s sees %s as %v", node.Name(), other.Name(), status)
				}
				p.check(err)
			}
		}
	})
}
