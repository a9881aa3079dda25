// Package transporttest checks that a [transport.Engine] fulfils the contract of package transport.
// It runs messengers over the engine: requests, limits, publications, streams, restarts, and as many
// kinds of faults as the test can produce. kith's own engines pass the same suite.
//
//	func TestEngine(t *testing.T) {
//		transporttest.Run(t, transporttest.Suite{
//			World: func(t *testing.T) transporttest.World { return newWorld(t) },
//		})
//	}
//
// A [World] creates the engines and knows their addresses. Implement [Killer], [Stopper], [Mover]
// and [Breaker] as far as you can; "go test -v" shows the tests that were skipped without them.
package transporttest
