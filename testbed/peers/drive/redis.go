package drive

import (
	"bufio"
	"fmt"
	"net"
	"time"

	"github.com/subak-io/subak/internal/sim/load"
)

// RedisCommand encodes a command in Redis's protocol.
func RedisCommand(words ...string) []byte {
	command := fmt.Appendf(nil, "*%d\r\n", len(words))
	for _, word := range words {
		command = fmt.Appendf(command, "$%d\r\n%s\r\n", len(word), word)
	}
	return command
}

// redisConn is a connection to Redis with one command in flight.
type redisConn struct {
	d       *Driver
	raw     net.Conn
	request []byte
	in      *bufio.Reader
}

func (c *redisConn) run(more func() bool, h *load.Histogram) error {
	for more() {
		c.d.vary(c.request, c.d.target.Vary)
		sent := time.Now()
		if _, err := c.raw.Write(c.request); err != nil {
			return fmt.Errorf("send: %w", err)
		}
		for _, kind := range []byte("*::") { // the first byte of each line
			line, err := c.in.ReadSlice('\n')
			if err != nil {
				return fmt.Errorf("answer: %w", err)
			}
			if line[0] != kind {
				return fmt.Errorf("answer %q, want a list of two integers", line)
			}
		}
		h.Add(time.Since(sent))
	}
	return nil
}
