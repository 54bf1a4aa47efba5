package gate_test

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"net/http"
	"net/textproto"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/gate"
)

// beforeSocket starts a proxy in front of a raw TCP backend that handles each connection with
// treat.
func beforeSocket(t *testing.T, treat func(c net.Conn, r *bufio.Reader)) *url.URL {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				c.SetDeadline(time.Now().Add(generous))
				treat(c, bufio.NewReader(c))
			}()
		}
	}()
	backend := &url.URL{Scheme: "http", Host: l.Addr().String()}
	return serve(t, newFixture(t, 1000, 1000).gate(gate.Config{Backends: to(backend)}))
}

// headOf reads an HTTP head, preserving the case of header names.
func headOf(r *bufio.Reader) string {
	var head strings.Builder
	for {
		line, _ := textproto.NewReader(r).ReadLine()
		if line == "" {
			return head.String()
		}
		head.WriteString(line + "\n")
	}
}

func TestTheResponseOfABackendThatHangsUpOnAnUploadReachesTheClient(t *testing.T) {
	u := beforeSocket(t, func(c net.Conn, r *bufio.Reader) {
		headOf(r)
		io.CopyN(io.Discard, r, 100<<10)
		io.WriteString(c, "HTTP/1.1 413 Too Large\r\nContent-Length: 3\r\nConnection: close\r\n\r\nbig")
	})
	upload := make([]byte, 4<<20)
	for i := range 100 {
		c, r := rawBytes(t, u, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 4194304\r\n\r\n")
		c.SetDeadline(time.Now().Add(generous))
		go c.Write(upload)
		res, err := http.ReadResponse(r, nil)
		if err != nil {
			t.Fatalf("upload %d: %v", i, err)
		}
		if body, _ := io.ReadAll(res.Body); res.StatusCode != http.StatusRequestEntityTooLarge || string(body) != "big" {
			t.Fatalf("upload %d: %s, %q", i, res.Status, body)
		}
		c.Close()
	}
}

func TestAPostDoesNotMeetABackendThatIsClosingAnIdleConnection(t *testing.T) {
	t.Parallel()
	const keepAlive = 2 * time.Second // gunicorn's default
	u := beforeSocket(t, func(c net.Conn, r *bufio.Reader) {
		for last := time.Now(); ; last = time.Now() {
			req, err := http.ReadRequest(r)
			if err != nil || time.Since(last) >= keepAlive { // the request arrived as the backend closed the connection
				return
			}
			io.Copy(io.Discard, req.Body)
			io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
		}
	})
	client := plainClient(t, 1)
	first := post(client, u.String(), bytes.NewReader([]byte("a")))
	<-time.After(keepAlive) // the transport's clock is the real one
	if second := post(client, u.String(), bytes.NewReader([]byte("b"))); first != http.StatusOK || second != http.StatusOK {
		t.Errorf("got %d and %d", first, second)
	}
}

func TestARequestIsRepeatedOnceOnANewConnectionHoweverManyAreIdle(t *testing.T) {
	t.Parallel()
	const idle = 20
	var filling, clients sync.WaitGroup
	var arrivals atomic.Int64
	filling.Add(idle)
	u := beforeSocket(t, func(c net.Conn, r *bufio.Reader) {
		for used := false; ; used = true {
			req, err := http.ReadRequest(r)
			if err != nil {
				return
			}
			arrivals.Add(1)
			switch req.URL.Path {
			case "/fill":
				filling.Done()
				filling.Wait()
			case "/crash":
				return
			case "/stale": // as if a firewall had dropped the idle connections
				if used {
					return
				}
			}
			io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
		}
	})
	client := plainClient(t, 1)
	send := func(request string) int {
		method, path, _ := strings.Cut(request, " ")
		req, _ := http.NewRequestWithContext(t.Context(), method, u.String()+path, nil)
		req.Header.Set("Idempotency-Key", "1")
		res, err := client.Do(req)
		if err != nil {
			return 0
		}
		res.Body.Close()
		return res.StatusCode
	}
	for range idle / 2 {
		clients.Go(func() { send("GET /fill") })
		clients.Go(func() { send("POST /fill") }) // these requests use separate connections
	}
	clients.Wait()
	for request, want := range map[string]int{"GET /crash": http.StatusBadGateway, "POST /crash": http.StatusBadGateway, "GET /stale": http.StatusOK} {
		arrivals.Store(0)
		if got := send(request); got != want || arrivals.Load() > 2 {
			t.Errorf("%s: status %d after %d arrivals, want %d after at most 2", request, got, arrivals.Load(), want)
		}
	}
}

func TestAWebSocketHandshakeKeepsTheSpellingOfItsStandard(t *testing.T) {
	const asked = "Sec-WebSocket-Key: k\nSec-WebSocket-Version: 13\nSec-WebSocket-Protocol: p\nSec-WebSocket-Extensions: e\n"
	const binding = "Sec-WebSocket-Accept: a\nSec-WebSocket-Protocol: p\nSec-WebSocket-Extensions: e\n"
	const upgrade = "Connection: Upgrade\nUpgrade: websocket\n"
	u := beforeSocket(t, func(c net.Conn, r *bufio.Reader) {
		io.WriteString(c, "HTTP/1.1 101 Switching Protocols\n"+upgrade+binding+"\n"+headOf(r)+"\n")
	})
	c, r := rawBytes(t, u, strings.ReplaceAll("GET / HTTP/1.1\nHost: a\n"+upgrade+asked+"\n", "\n", "\r\n"))
	c.SetDeadline(time.Now().Add(generous))
	for _, want := range []string{binding, asked} {
		got := headOf(r)
		for line := range strings.Lines(want) {
			if !strings.Contains(got, line) {
				t.Errorf("no %q in\n%s", line, got)
			}
		}
	}
}
