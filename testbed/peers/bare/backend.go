package bare

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
)

// SmallResponse is the usual size of the backend's response body in bytes, like a small API object.
const SmallResponse = 512

// LoginPath is the path at which [Backend] confirms a visitor. The response asks Subak for a
// clearance, and sets the cookie [VisitorCookie] for other proxies.
const LoginPath, VisitorCookie = "/login", "visitor"

const loginResponse = "HTTP/1.1 200 OK\r\nSubak-Clear: true\r\nSet-Cookie: " + VisitorCookie + "=1\r\nContent-Length: 0\r\n\r\n"

// Response describes what [Backend] sends.
type Response struct {
	Size    int // of the body
	Chunked bool
}

// Backend responds to every request but a login with the same 200 response, as cheaply as possible.
// Requests must not be pipelined, and a body must have a Content-Length in that spelling.
func Backend(l net.Listener, r Response) error {
	framing := "Content-Length: %d\r\n\r\n%s"
	if r.Chunked {
		framing = "Transfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n"
	}
	answer := fmt.Appendf(nil, "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n"+framing, r.Size, bytes.Repeat([]byte("x"), r.Size))
	return serveEach(l, func(c net.Conn) { respondToAll(c, answer) })
}

func serveEach(l net.Listener, serve func(net.Conn)) error {
	for {
		c, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("bare server: %w", err)
		}
		go serve(c)
	}
}

func respondToAll(c net.Conn, answer []byte) {
	defer c.Close()
	buf := make([]byte, 16<<10)
	for have := 0; have < len(buf); {
		n, err := c.Read(buf[have:])
		if err != nil {
			return
		}
		have += n
		head, body, whole := bytes.Cut(buf[:have], []byte("\r\n\r\n"))
		if !whole {
			continue
		}
		have = 0
		if missing := contentLength(head) - len(body); missing > 0 {
			if _, err := io.CopyN(io.Discard, c, int64(missing)); err != nil {
				return
			}
		}
		response := answer
		if bytes.HasPrefix(head, []byte("GET "+LoginPath+" ")) {
			response = []byte(loginResponse)
		}
		if _, err := c.Write(response); err != nil {
			return
		}
	}
}

func contentLength(head []byte) int {
	_, value, _ := bytes.Cut(head, []byte("\r\nContent-Length: "))
	value, _, _ = bytes.Cut(value, []byte("\r\n"))
	if len(value) == 0 {
		return 0
	}
	n, _ := strconv.Atoi(string(value)) // the proxies have validated it
	return n
}
