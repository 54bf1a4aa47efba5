package proxy

import (
	"encoding/binary"
	"io"
	"sync"
)

// closeSender writes a backend's data to a WebSocket client, and can insert a close frame at
// shutdown. It tracks frame boundaries, because the close frame must go between two frames and must
// be the last one sent (RFC 6455, 5.5.1). The client's reply to the close frame is forwarded, and
// closes the backend's side.
type closeSender struct {
	to io.Writer

	mu     sync.Mutex // guards all that follows, and the order of writes
	frames frames
	wanted bool
	sent   bool
}

// goingAway is a close frame without a mask, of status 1001.
const goingAway = "\x88\x02\x03\xe9"

// Write discards everything after the close frame.
func (f *closeSender) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for done := 0; done < len(p); {
		if f.sent {
			return len(p), nil
		}
		n := len(p) - done
		if f.wanted {
			n = f.frames.rest(p[done:])
		} else {
			f.frames.follow(p[done:])
		}
		if _, err := f.to.Write(p[done : done+n]); err != nil {
			return done, err
		}
		done += n
		f.sendIfDue()
	}
	return len(p), nil
}

// requestClose sends the close frame as soon as the current frame ends.
func (f *closeSender) requestClose() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.wanted = true
	f.sendIfDue()
}

func (f *closeSender) sendIfDue() {
	if f.wanted && !f.sent && f.frames.between() {
		f.sent = true
		_, _ = io.WriteString(f.to, goingAway) // the client may be gone
	}
}

// frames tracks the frame boundaries in one direction of a WebSocket.
type frames struct {
	head [14]byte
	have int    // bytes of the frame header received so far
	left uint64 // bytes to go of the payload
}

// between reports whether the last byte seen was the last of a frame.
func (f *frames) between() bool { return f.have == 0 && f.left == 0 }

// follow consumes all of p.
func (f *frames) follow(p []byte) {
	for len(p) > 0 {
		p = p[f.rest(p):]
	}
}

// rest consumes p up to the end of the current frame header or payload, and returns the number of
// bytes consumed, at least 1.
func (f *frames) rest(p []byte) int {
	if f.left > 0 {
		n := min(f.left, uint64(len(p)))
		f.left -= n
		return int(n)
	}
	for i, c := range p {
		f.head[f.have] = c
		f.have++
		if f.have < f.headLen() {
			continue
		}
		f.left, f.have = f.payload(), 0
		return i + 1
	}
	return len(p)
}

// headLen returns the length of the frame header, as far as the bytes received so far determine it.
func (f *frames) headLen() int {
	if f.have < 2 {
		return 2
	}
	n := 2
	switch f.head[1] & 0x7f {
	case 126:
		n += 2
	case 127:
		n += 8
	}
	if f.head[1]&0x80 != 0 {
		n += 4
	}
	return n
}

func (f *frames) payload() uint64 {
	switch n := f.head[1] & 0x7f; n {
	case 126:
		return uint64(binary.BigEndian.Uint16(f.head[2:]))
	case 127:
		return binary.BigEndian.Uint64(f.head[2:])
	default:
		return uint64(n)
	}
}
