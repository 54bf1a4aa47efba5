package drive

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/subak-io/subak/internal/sim/load"
)

// rpcConn is an HTTP/2 connection with several unary calls or other requests in flight. Like a busy
// client, it buffers its writes until it has handled all input. Write errors are reported by the
// next flush.
type rpcConn struct {
	d       *Driver
	io      *bufio.ReadWriter
	frames  *http2.Framer
	head    []byte // HPACK header block for later requests, fully indexed
	first   []byte // header block of the first request, which fills the HPACK table; nil once sent
	request []byte // the gRPC message with its length prefix, or the body of a POST
	dec     *hpack.Decoder

	next       uint32 // the next stream's number
	window     int64  // remaining connection-level send window, in bytes
	taken      uint32 // bytes received since the last WINDOW_UPDATE
	calls      map[uint32]*call
	idle       []*call
	httpStatus string // of the latest response
	status     string // grpc-status of the current header block, "" for none
	message    string
}

// call is one request in flight.
type call struct {
	sent     time.Time
	response []byte // response data so far, starting with the five-byte prefix
}

const (
	frameMax  = 16 << 10
	windowMax = 1 << 30 // receive window, in bytes
	giveBack  = 1 << 20
	prefixLen = 5 // of a gRPC message
)

func newRPC(d *Driver, raw net.Conn) *rpcConn {
	c := &rpcConn{d: d, next: 1, window: 65535, calls: map[uint32]*call{}}
	c.io = bufio.NewReadWriter(bufio.NewReaderSize(raw, 64<<10), bufio.NewWriterSize(raw, 64<<10))
	c.frames = http2.NewFramer(c.io, c.io)
	c.frames.SetReuseFrames()
	c.frames.SetMaxReadFrameSize(frameMax)
	_, _ = c.io.WriteString(http2.ClientPreface)
	_ = c.frames.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: windowMax})
	_ = c.frames.WriteWindowUpdate(0, windowMax-65535)
	c.request = append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(d.target.Request))), d.target.Request...)
	if !c.isGRPC() {
		c.request = d.target.Body
	}
	c.dec = hpack.NewDecoder(4096, c.field)
	c.first, c.head = headerBlocks(cmp.Or(d.target.Host, raw.RemoteAddr().String()), &d.target)
	for range max(d.target.Streams, 1) {
		c.idle = append(c.idle, &call{})
	}
	return c
}

// headerBlocks returns the HPACK-encoded headers for the first request of a connection, and for all
// later requests.
func headerBlocks(authority string, t *Target) (first, later []byte) {
	method, scheme := "GET", "http"
	rest := [][2]string{{"user-agent", "bench-peers"}}
	if t.Kind == RPC {
		method, rest = "POST", append(rest, [2]string{"content-type", "application/grpc"}, [2]string{"te", "trailers"})
	} else if len(t.Body) > 0 {
		method, rest = "POST", append(rest, [2]string{"content-type", "application/json"}, [2]string{"content-length", strconv.Itoa(len(t.Body))})
	}
	if t.Certificate != nil {
		scheme = "https"
	}
	fields := append([][2]string{{":method", method}, {":scheme", scheme}, {":path", t.Method}, {":authority", authority}}, rest...)
	var b bytes.Buffer
	e := hpack.NewEncoder(&b)
	for i := range 2 {
		b.Reset()
		for _, f := range fields {
			_ = e.WriteField(hpack.HeaderField{Name: f[0], Value: f[1]}) // writes to a buffer, so it cannot fail
		}
		if i == 0 {
			first = bytes.Clone(b.Bytes())
		}
	}
	return first, bytes.Clone(b.Bytes())
}

func (c *rpcConn) run(more func() bool, h *load.Histogram) error {
	for {
		for len(c.idle) > 0 && c.window > int64(len(c.request)) && more() {
			c.send()
		}
		over := len(c.calls) == 0 && c.window > frameMax
		if over || c.io.Reader.Buffered() == 0 {
			if err := c.io.Flush(); err != nil || over {
				return err
			}
		}
		if err := c.receive(h); err != nil {
			return err
		}
	}
}

func (c *rpcConn) isGRPC() bool { return c.d.target.Kind == RPC }

// send starts one call.
func (c *rpcConn) send() {
	l := c.idle[len(c.idle)-1]
	c.idle = c.idle[:len(c.idle)-1]
	head := c.head
	if c.first != nil {
		head = c.first
		c.first = nil
	}
	c.d.vary(c.request, prefixLen+c.d.target.Vary)
	for _, at := range c.d.target.VaryToo {
		c.d.vary(c.request, prefixLen+at)
	}
	_ = c.frames.WriteHeaders(http2.HeadersFrameParam{StreamID: c.next, BlockFragment: head, EndHeaders: true, EndStream: len(c.request) == 0})
	if len(c.request) > 0 {
		_ = c.frames.WriteData(c.next, true, c.request)
		c.window -= int64(len(c.request))
	}
	l.sent, l.response = time.Now(), l.response[:0]
	c.calls[c.next] = l
	c.next += 2
}

// receive reads and handles one frame.
func (c *rpcConn) receive(h *load.Histogram) error {
	frame, err := c.frames.ReadFrame()
	if err != nil {
		return fmt.Errorf("answer: %w", err)
	}
	switch f := frame.(type) {
	case *http2.DataFrame:
		return c.data(f, h)
	case *http2.HeadersFrame:
		return c.headers(f, h)
	case *http2.SettingsFrame:
		if !f.IsAck() {
			return c.frames.WriteSettingsAck()
		}
	case *http2.PingFrame:
		if !f.IsAck() {
			return c.frames.WritePing(true, f.Data)
		}
	case *http2.WindowUpdateFrame:
		if f.StreamID == 0 {
			c.window += int64(f.Increment)
		}
	case *http2.GoAwayFrame, *http2.RSTStreamFrame:
		return fmt.Errorf("the server ended a stream: %v", f)
	}
	return nil
}

func (c *rpcConn) data(f *http2.DataFrame, h *load.Histogram) error {
	l := c.calls[f.StreamID]
	if l == nil || f.StreamEnded() && c.isGRPC() {
		return fmt.Errorf("unexpected data on stream %d", f.StreamID)
	}
	l.response = append(l.response, f.Data()...)
	if c.taken += f.Length; c.taken >= giveBack {
		_ = c.frames.WriteWindowUpdate(0, c.taken)
		c.taken = 0
	}
	if f.StreamEnded() {
		c.finish(f.StreamID, h)
	}
	return nil
}

// headers handles a response's headers, or the trailers that end the response.
func (c *rpcConn) headers(f *http2.HeadersFrame, h *load.Histogram) error {
	l := c.calls[f.StreamID]
	if l == nil || !f.HeadersEnded() {
		return fmt.Errorf("unexpected header frame on stream %d", f.StreamID)
	}
	c.status, c.message = "", ""
	if _, err := c.dec.Write(f.HeaderBlockFragment()); err != nil {
		return fmt.Errorf("answer: %w", err)
	}
	switch {
	case c.httpStatus == "429" && c.d.target.Refusals:
		c.d.refused.Add(1)
	case c.d.failed != nil && strings.HasPrefix(c.httpStatus, "5"):
		c.d.failed.Add(1)
	case c.httpStatus != "200":
		return fmt.Errorf("%w %q, want 200", errStatus, c.httpStatus)
	case !c.isGRPC():
		c.d.served.Add(1)
	}
	if !f.StreamEnded() {
		return nil
	}
	if !c.isGRPC() {
		c.finish(f.StreamID, h)
		return nil
	}
	if c.status != "0" {
		return fmt.Errorf("grpc-status %q %q", c.status, c.message)
	}
	if len(l.response) < prefixLen || !bytes.HasPrefix(l.response[prefixLen:], c.d.target.ResponsePrefix) {
		return fmt.Errorf("answer % x, want it to begin with % x", l.response, c.d.target.ResponsePrefix)
	}
	c.finish(f.StreamID, h)
	return nil
}

func (c *rpcConn) finish(stream uint32, h *load.Histogram) {
	l := c.calls[stream]
	h.Add(time.Since(l.sent))
	delete(c.calls, stream)
	c.idle = append(c.idle, l)
}

func (c *rpcConn) field(f hpack.HeaderField) {
	switch f.Name {
	case ":status":
		c.httpStatus = f.Value
	case "grpc-status":
		c.status = f.Value
	case "grpc-message":
		c.message = f.Value
	}
}
