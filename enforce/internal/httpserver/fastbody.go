package httpserver

import "bytes"

// FastBodyHandler is implemented by a handler whose requests may take the fast path even if they
// have a small body.
type FastBodyHandler interface {
	// RespondsPromptly reports whether a request with this body may take the fast path, on which
	// the handler learns neither of a client's disconnect nor of a shutdown.
	RespondsPromptly(body []byte) bool
}

// withBody waits for the body that follows the head buffered[:head], and returns the buffered bytes
// and the length of the entire request. If net/http must handle the request, the length is that of
// the head alone, which plain rejects as incomplete.
func (c *fastConn) withBody(h FastBodyHandler, buffered []byte, head int) (_ []byte, whole int, err error) {
	trial := framing{second: c.framing.second}
	if trial.check(buffered[:head]) < head || trial.state != atBody || trial.left > uint64(fastHeadMax-head) {
		return buffered, head, nil
	}
	if whole = head + int(trial.left); whole > len(buffered) {
		if expectsContinue(buffered[:head]) {
			return buffered, head, nil
		}
		c.readWithin(c.cfg.HeaderTimeout)
		if _, err := c.in.Peek(whole); err != nil {
			return nil, 0, err
		}
		buffered, _ = c.in.Peek(c.in.Buffered())
	}
	if !h.RespondsPromptly(buffered[head:whole]) {
		return buffered, head, nil
	}
	return buffered, whole, nil
}

// expectsContinue reports whether the client may wait for a response before it sends the body.
func expectsContinue(head []byte) bool {
	for line := range bytes.Lines(head) {
		if isField(line, "expect") {
			return true
		}
	}
	return false
}
