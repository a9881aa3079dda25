package replica

// SubscribeName is r.Subscribe for exactly one name, so that a change of "api-v2" does not wake the
// subscribers of "api". The values of the channel are 0.
func SubscribeName(r Replica, name string) (changed <-chan uint64, cancel func()) {
	c := make(chan uint64, 1)
	return c, r.Listen(name, func() {
		select {
		case c <- 0:
		default:
		}
	})
}
