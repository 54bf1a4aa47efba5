package peer

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"
)

// message is a request or a response. A stream carries a request, its response, the next request,
// and so on. Both have this layout, with sizes in bytes:
//
//	status(1) method length(1) body length(4) method body
//
// A request has statusOK, and a response has no method.
type message struct {
	status byte
	method string
	body   []byte
}

const (
	statusOK          = iota
	statusFailed      // the body is the text of the handler's error
	statusUnsupported // there is no such method
	statusTooLarge    // the response is over MaxMessage
)

const (
	headerBytes = 1 + 1 + 4
	// inlineBody is the longest body that is copied behind its header, to send both in one segment.
	inlineBody = 16 << 10
)

func responseOf(body []byte, err error) message {
	switch {
	case err != nil:
		text := err.Error()
		return message{status: statusFailed, body: []byte(text[:min(len(text), inlineBody)])}
	case len(body) > MaxMessage:
		return message{status: statusTooLarge}
	}
	return message{body: body}
}

// result is the inverse of responseOf.
func (m message) result() ([]byte, error) {
	switch m.status {
	case statusOK:
		return m.body, nil
	case statusUnsupported:
		return nil, ErrUnsupported
	case statusTooLarge:
		return nil, ErrTooLarge
	default:
		return nil, RemoteError(m.body)
	}
}

func (m message) validate() error {
	switch {
	case len(m.body) > MaxMessage:
		return ErrTooLarge
	case len(m.method) > math.MaxUint8:
		return fmt.Errorf("a method name of %d bytes is over the limit of %d", len(m.method), math.MaxUint8)
	}
	return nil
}

func (m message) write(w io.Writer) error {
	b := append(binary.BigEndian.AppendUint32([]byte{m.status, byte(len(m.method))}, uint32(len(m.body))), m.method...)
	if len(m.body) <= inlineBody {
		_, err := w.Write(append(b, m.body...))
		return err
	}
	if _, err := w.Write(b); err != nil {
		return err
	}
	_, err := w.Write(m.body)
	return err
}

// readHeader reads a message up to its body, whose size it returns.
func readHeader(r io.Reader) (m message, size int, err error) {
	var header [headerBytes]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return m, 0, err
	}
	length := binary.BigEndian.Uint32(header[2:])
	if length > MaxMessage {
		return m, 0, fmt.Errorf("the peer announces a message of %d bytes, over the limit of %d", length, MaxMessage)
	}
	method := make([]byte, header[1])
	_, err = io.ReadFull(r, method)
	return message{status: header[0], method: string(method)}, int(length), err
}

func readMessage(r io.Reader) (message, error) {
	m, size, err := readHeader(r)
	if err == nil {
		m.body = make([]byte, size)
		_, err = io.ReadFull(r, m.body)
	}
	return m, err
}
