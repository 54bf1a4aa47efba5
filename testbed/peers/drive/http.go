package drive

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/subak-io/subak/internal/sim/load"
)

// httpConn is an HTTP/1.1 connection with one request in flight.
type httpConn struct {
	d       *Driver
	raw     net.Conn
	request []byte
	buf     []byte
}

const maxResponseSize = 64 << 10

func (c *httpConn) run(more func() bool, h *load.Histogram) error {
	for more() {
		c.d.vary(c.request, c.d.target.Vary)
		sent := time.Now()
		if err := c.exchange(); err != nil {
			return err
		}
		h.Add(time.Since(sent))
	}
	return nil
}

func (c *httpConn) exchange() error {
	if c.d.target.Reconnect {
		next, err := c.d.target.connect(nil, c.raw.RemoteAddr().String())
		if err != nil {
			return err
		}
		c.raw = next
		defer next.Close()
		_ = next.SetDeadline(time.Now().Add(timeout))
	}
	if _, err := c.raw.Write(c.request); err != nil {
		return fmt.Errorf("send: %w", err)
	}
	if err := c.readResponse(); err != nil || !c.d.target.Reconnect {
		return err
	}
	// If the generator closed first, it would run out of ports, which stay in TIME_WAIT.
	if n, err := c.raw.Read(c.buf); n > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		return errors.New("the server did not close the connection after its response")
	}
	return nil
}

// readResponse reads one response, which must fit into c.buf if it is chunked.
func (c *httpConn) readResponse() error {
	have := 0
	for {
		n, err := c.raw.Read(c.buf[have:])
		if err != nil {
			return fmt.Errorf("answer: %w", err)
		}
		have += n
		head := bytes.Index(c.buf[:have], []byte("\r\n\r\n"))
		if head < 0 {
			if have == len(c.buf) {
				return fmt.Errorf("answer: no end of its head in %d bytes", have)
			}
			continue
		}
		if c.d.target.Refusals && bytes.HasPrefix(c.buf, []byte("HTTP/1.1 429")) {
			c.d.refused.Add(1)
		} else if bytes.HasPrefix(c.buf, []byte("HTTP/1.1 2")) {
			c.d.served.Add(1)
		} else if c.d.failed != nil && bytes.HasPrefix(c.buf, []byte("HTTP/1.1 5")) {
			c.d.failed.Add(1)
		} else {
			line, _, _ := bytes.Cut(c.buf[:head], []byte("\r\n"))
			return fmt.Errorf("%w: answer %q, want success", errStatus, line)
		}
		length, err := bodyLength(c.buf[:head+2])
		if errors.Is(err, errChunked) && c.d.target.Chunked {
			return c.restOfChunks(have)
		}
		if err != nil {
			return err
		}
		if c.d.target.Empty && length > 0 {
			return fmt.Errorf("answer has a body of %d bytes, want none", length)
		}
		return c.rest(head + 4 + length - have)
	}
}

// rest reads the remainder of a body. Excess bytes are an error.
func (c *httpConn) rest(missing int) error {
	for missing > 0 {
		n, err := c.raw.Read(c.buf[:min(missing, len(c.buf))])
		if err != nil {
			return fmt.Errorf("body: %w", err)
		}
		missing -= n
	}
	if missing < 0 {
		return fmt.Errorf("answer is %d bytes longer than it says", -missing)
	}
	return nil
}

// restOfChunks reads until the response in c.buf ends with the last chunk. The benchmarks' bodies contain
// no line ends.
func (c *httpConn) restOfChunks(have int) error {
	for !bytes.HasSuffix(c.buf[:have], []byte("\r\n0\r\n\r\n")) {
		if have == len(c.buf) {
			return errChunked
		}
		n, err := c.raw.Read(c.buf[have:])
		if err != nil {
			return fmt.Errorf("body: %w", err)
		}
		have += n
	}
	return nil
}

var errChunked = errors.New("answer is of no stated length")

// bodyLength returns the Content-Length, or 0 if there is none.
func bodyLength(head []byte) (int, error) {
	const field = "\r\nContent-Length: "
	i := bytes.Index(head, []byte(field))
	if i < 0 {
		i = bytes.Index(head, []byte("\r\ncontent-length: ")) // as HAProxy writes it
	}
	if i < 0 {
		if bytes.Contains(head, []byte("\r\nTransfer-Encoding:")) {
			return 0, errChunked
		}
		return 0, nil
	}
	text, _, _ := bytes.Cut(head[i+len(field):], []byte("\r\n"))
	n, err := strconv.Atoi(string(text))
	if err != nil || n < 0 {
		return 0, fmt.Errorf("answer has length %q", text)
	}
	return n, nil
}
