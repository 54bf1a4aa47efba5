package httpserver

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// bodyEcho responds with whether the request took the fast path, and the start of its body.
type bodyEcho struct{}

func (bodyEcho) FastPathAwaitsBodies() bool { return true }

func (bodyEcho) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	start, _ := io.ReadAll(io.LimitReader(r.Body, 4))
	_, fast := w.(*fastResponse)
	fmt.Fprintf(w, "%t:%s", fast, start)
}

func TestSmallBodiesTakeTheFastPathAndKeepTheirBoundaries(t *testing.T) {
	const head = "POST / HTTP/1.1\r\nHost: a\r\n"
	post := func(body string) string { return fmt.Sprintf("%sContent-Length: %d\r\n\r\n%s", head, len(body), body) }
	for name, c := range map[string]struct{ sent, want string }{ // a | separates two writes
		"pipelined":           {post("a") + post("b"), "true:a true:b"},
		"in pieces":           {post("a") + head + "Content-Length: 2\r\n\r\n|b|c" + post("d"), "true:a true:bc true:d"},
		"a request in a body": {post("abcd"+post("x")) + post("b"), "true:abcd true:b"},
		"large":               {post(strings.Repeat("a", fastRequestMax)) + post("b"), "false:aaaa false:b"},
		"chunked":             {head + "Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n", "false:a"},
		"Expect":              {head + "expect: 100-continue\r\nContent-Length: 1\r\n\r\n", "100"},
		"two lengths":         {head + "Content-Length: 1\r\nContent-Length: 1\r\n\r\na", "400"},
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := New(Config{HeaderBytes: 1 << 16, HeaderTimeout: time.Minute, IdleTimeout: time.Minute}, bodyEcho{}, slog.New(slog.DiscardHandler))
			client, server := net.Pipe()
			defer s.Close()
			defer client.Close()
			client.SetDeadline(time.Now().Add(30 * time.Second))
			s.Serve(&single{Conn: server})
			go func() {
				for piece := range strings.SplitSeq(c.sent, "|") {
					io.WriteString(client, piece)
				}
			}()
			in := bufio.NewReader(client)
			for want := range strings.FieldsSeq(c.want) {
				r, err := http.ReadResponse(in, nil)
				if err != nil {
					t.Fatal(err)
				}
				got := []byte(r.Status[:3])
				if r.StatusCode == http.StatusOK {
					got, _ = io.ReadAll(r.Body)
				}
				if string(got) != want {
					t.Errorf("got %s, want %s", got, want)
				}
			}
		})
	}
}

// Python's http.client, for one, writes the head and the body separately.
func TestABodyThatFollowsItsHeadAtOnceStaysOnTheFastPath(t *testing.T) {
	for delay, want := range map[time.Duration]bool{time.Millisecond: true, time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			called := make(chan bool, 1)
			c := newServerPair(t, func(w http.ResponseWriter, r *http.Request) {
				called <- OnFastPath(w)
				io.Copy(w, r.Body)
			}).fast.dial()
			defer c.Close()
			io.WriteString(c, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n\r\nbo")
			<-time.After(delay)
			if !want && len(called) == 0 {
				t.Errorf("the handler cannot refuse the request within %v", delay)
			}
			io.WriteString(c, "dy")
			res, err := http.ReadResponse(bufio.NewReader(c), nil)
			if err != nil {
				t.Fatal(err)
			}
			if body, _ := io.ReadAll(res.Body); string(body) != "body" || <-called != want {
				t.Errorf("after %v: got %q, want it with the fast path: %t", delay, body, want)
			}
		})
	}
}
