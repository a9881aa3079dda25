package httpstack

// conversation is one end of a bidirectional stream of any library.
type conversation struct {
	send    func(string) error
	receive func() (string, error)
}

// answer echoes two messages. Then the caller ends the stream, while the client could still send.
func (x *exchange) answer(c conversation) (err error) {
	var got []string
	for len(got) < 2 && err == nil {
		var text string
		if text, err = c.receive(); err == nil {
			got = append(got, text)
			c.send(text) // the next receive reports a failure
		}
	}

	x.report(handler, got, "failed:", err != nil)
	return err
}

// chat sends a message in each half. It returns the answers, and the error that ends the stream.
func (x *exchange) chat(c conversation) (got []string, _ error) {
	c.send("one")
	for {
		text, err := c.receive()
		if err != nil {
			return got, err
		}
		if got = append(got, text); len(got) == 1 && x.midway() {
			c.send("two")
		}
	}
}
