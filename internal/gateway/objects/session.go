package objects

import (
	"encoding/binary"
	"errors"
	"io"
	"slices"
)

// messageMax bounds a client's WebSocket message. OpenAI accepts 15 MiB of audio in one.
const messageMax = 16 << 20

var errMessage = errors.New("a WebSocket message names a stored object, or cannot be checked")

// CheckSession returns a writer for a client's side of a WebSocket. It passes each complete message
// on to the backend, and fails at one that is not JSON or names an object that is not shared. Even
// the team's own objects are refused, since the session may be at another backend than they are.
func (c *Call) CheckSession(backend io.Writer) io.Writer {
	return &sessionChecker{policy: c.Policy, to: backend}
}

type sessionChecker struct {
	policy  *Policy
	to      io.Writer
	pending []byte // the start of a frame
	opcode  byte   // of the message in progress, or 0
	message []byte // its payload so far, unmasked
}

// Bits of a frame's first two bytes (RFC 6455, 5.2).
const (
	finalBit, extensionBits, controlBit, opcodeBits = 0x80, 0x70, 0x08, 0x0f
	maskBit                                         = 0x80
)

func (s *sessionChecker) Write(p []byte) (int, error) {
	for s.pending = append(s.pending, p...); len(s.pending) > 0; {
		head, size := frameSize(s.pending)
		if size > uint64(messageMax-len(s.message)) {
			return 0, errMessage
		}
		end := head + int(size)
		if len(s.pending) < end {
			return len(p), nil
		}
		if err := s.frame(s.pending[:end], head); err != nil {
			return 0, err
		}
		s.pending = s.pending[end:]
	}
	s.pending = nil
	return len(p), nil
}

// frameSize returns the lengths of a masked frame's head and payload, as far as b shows them.
func frameSize(b []byte) (head int, size uint64) {
	if len(b) < 6 {
		return 6, 0
	}
	switch n := b[1] &^ maskBit; {
	case n < 126:
		return 6, uint64(n)
	case n == 126:
		return 8, uint64(binary.BigEndian.Uint16(b[2:]))
	case len(b) < 14:
		return 14, 0
	}
	return 14, binary.BigEndian.Uint64(b[2:])
}

func (s *sessionChecker) frame(frame []byte, head int) error {
	opcode, mask := frame[0]&opcodeBits, frame[head-4:head]
	switch {
	case frame[0]&extensionBits != 0 || frame[1]&maskBit == 0:
		return errMessage
	case opcode&controlBit != 0:
		_, err := s.to.Write(frame)
		return err
	case (opcode == 0) == (s.opcode == 0): // a continuation of nothing, or a message within a message
		return errMessage
	}
	s.opcode, s.message = s.opcode|opcode, appendMasked(s.message, frame[head:], mask)
	if frame[0]&finalBit == 0 {
		return nil
	}
	c, e := Call{Policy: s.policy, Keys: &Keys{}, route: route{action: session}}, editor{data: s.message}
	if c.readJSON(&e, 0, len(e.data), field{}, inOther) != nil {
		return errMessage
	}
	_, err := s.to.Write(frameOf(s.opcode, e.data[:e.finish()], mask))
	s.opcode, s.message = 0, nil
	return err
}

func frameOf(opcode byte, payload, mask []byte) []byte {
	b := []byte{finalBit | opcode}
	switch n := len(payload); {
	case n < 126:
		b = append(b, maskBit|byte(n))
	case n < 1<<16:
		b = binary.BigEndian.AppendUint16(append(b, maskBit|126), uint16(n))
	default:
		b = binary.BigEndian.AppendUint64(append(b, maskBit|127), uint64(n))
	}
	return appendMasked(append(b, mask...), payload, mask)
}

func appendMasked(to, payload, mask []byte) []byte {
	to = slices.Grow(to, len(payload))
	for i, c := range payload {
		to = append(to, c^mask[i%4])
	}
	return to
}
