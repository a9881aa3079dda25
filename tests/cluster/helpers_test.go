package cluster_test

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/kithtest"
)

func TestMain(m *testing.M) { leak.Main(m) }

// awaitProblem waits until the problems in the status of n contain all of words.
func awaitProblem(t *testing.T, c *kithtest.Cluster, n *kith.Node, words ...string) {
	t.Helper()
	c.Await(fmt.Sprintf("%s to say %q", n.Name(), words), func() bool {
		problems := strings.Join(n.Status().Problems, "\n")
		for _, w := range words {
			if !strings.Contains(problems, w) {
				return false
			}
		}
		return true
	})
}

// syncBuffer is a bytes.Buffer that is safe for concurrent use.
type syncBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (p *syncBuffer) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.buf.Write(b)
}

func (p *syncBuffer) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.buf.String()
}
