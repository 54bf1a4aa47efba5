package httpserver

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// closingPipe ends at a half-close, so that its client sees the end when a TCP client would.
type closingPipe struct{ net.Conn }

func (p closingPipe) CloseWrite() error { return p.Close() }

func (l *scripts) dial() net.Conn {
	client, server := net.Pipe()
	l.conns <- closingPipe{server}
	return client
}

// work waits as a handler waits for a backend.
func work(r *http.Request, d time.Duration) {
	select {
	case <-time.After(d):
	case <-r.Context().Done():
	}
}

func TestSlowClientsMeetTheSameDeadlinesOnBothPaths(t *testing.T) {
	const start, get, pause = "GET / HTTP/1.1\r\n", "GET / HTTP/1.1\r\nHost: a\r\n\r\n", 5 * time.Second
	for name, tc := range map[string]struct {
		sent string // a | is a pause
		want time.Duration
	}{
		"silent":                      {"", time.Minute},
		"late start":                  {"|" + start, time.Minute},
		"handed over late":            {start + "||Expect: a\r\n", time.Minute},
		"many pieces":                 {start + "X: " + strings.Repeat("|x", 11), time.Minute},
		"large":                       {start + "|X: " + strings.Repeat("x", 6000), time.Minute},
		"idle":                        {get, time.Hour},
		"idle after a handover":       {start + "|Host: a\r\nConnection: a\r\n\r\n", pause + time.Hour},
		"line end while idle":         {get + "|\r\n", time.Hour},
		"three bytes while idle":      {get + "|GET", time.Hour},
		"second head":                 {get + "|GET |/", pause + time.Minute},
		"second head, handed over":    {get + "|" + start + "|Expect: a\r\n", pause + time.Minute},
		"slow body":                   {start + "Host: a\r\nContent-Length: 1\r\n\r\n" + strings.Repeat("|", 20) + "a", 20*pause + time.Hour},
		"slow response":               {"GET /slow HTTP/1.1\r\nHost: a\r\n\r\n|" + get, 3 * time.Hour},
		"head during a slow response": {"GET /slow HTTP/1.1\r\nHost: a\r\n\r\nGET / HTTP/1.2\r\n|X: a\r\n", 2*time.Hour + time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			pair := newServerPair(t, func(w http.ResponseWriter, r *http.Request) {
				io.Copy(w, r.Body)
				if r.URL.Path == "/slow" {
					work(r, 2*time.Hour)
				}
				fmt.Fprint(w, r.Context().Err())
			})
			var said [2]string
			for i, l := range []*scripts{pair.fast, pair.plain} {
				c, began := l.dial(), time.Now()
				var client sync.WaitGroup
				client.Go(func() {
					for piece := range strings.SplitSeq(tc.sent, "|") {
						io.WriteString(c, piece)
						time.Sleep(pause)
					}
				})
				text, _ := io.ReadAll(c)
				said[i] = normalizeResponses(string(text))
				if time.Since(began) != tc.want {
					t.Errorf("%s, fast=%v: closed after %v, want %v", name, i == 0, time.Since(began), tc.want)
				}
				client.Wait()
			}
			if said[0] != said[1] {
				t.Errorf("%s: got %q, want %q", name, said[0], said[1])
			}
		})
	}
}

// The clients share the pools of requests and buffers. Their responses end before, as and after the
// watcher starts, and some are aborted or abandoned.
func TestNoClientGetsAnothersResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var kept sync.Map
		pair := newServerPair(t, func(w http.ResponseWriter, r *http.Request) {
			id := r.Header.Get("Id")
			kept.Store(strings.Clone(id), id)
			delay, _ := time.ParseDuration(r.URL.RawQuery)
			w.Header()["Id"] = append(w.Header()["Id"], r.Header["Id"]...)
			work(r, delay)
			io.Copy(w, r.Body)
			Release(w)
			if r.URL.Path == "/abort" {
				panic(http.ErrAbortHandler)
			}
		})
		var clients sync.WaitGroup
		for client := range 60 {
			clients.Go(func() {
				c := pair.fast.dial()
				defer c.Close()
				send := func(path string, i int) (id string) {
					id = fmt.Sprint(client, "-", i)
					fmt.Fprintf(c, "PUT /%s?%v HTTP/1.1\r\nHost: a\r\nId: %s\r\nContent-Length: %d\r\n\r\n%[3]s", path, time.Duration((client+i)%3)*watchAfter, id, len(id))
					return id
				}
				in := bufio.NewReader(c)
				for i := range client {
					id := send("", i)
					res, err := http.ReadResponse(in, nil)
					if err != nil {
						t.Error(id, err)
						return
					}
					if body, _ := io.ReadAll(res.Body); string(body) != id || strings.Join(res.Header["Id"], ",") != id {
						t.Errorf("%s got %q with %v", id, body, res.Header)
					}
				}
				send([]string{"abort", "abandon"}[client%2], client)
			})
		}
		clients.Wait()
		time.Sleep(time.Minute)
		for was, is := range kept.Range {
			if was != is {
				t.Errorf("the string %q has become %q", was, is)
			}
		}
	})
}

func TestAStalledWriteAndCloseCancelTheRequest(t *testing.T) {
	for _, fast := range []bool{true, false} {
		for _, stalls := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				ended := make(chan time.Time, 1)
				cfg := Config{HeaderBytes: 1000, HeaderTimeout: time.Minute, IdleTimeout: time.Minute, WriteStall: watchAfter * 2}
				s, _ := New(cfg, onPath(fast, func(w http.ResponseWriter, r *http.Request) {
					if stalls {
						w.(http.Flusher).Flush()
					}
					<-r.Context().Done()
					ended <- time.Now()
				}), slog.New(slog.DiscardHandler))
				client, server := net.Pipe()
				s.Serve(&single{Conn: server})
				go io.WriteString(client, heads[0]+strings.Repeat("x", 4*aheadMax)) // so that no read is pending
				began, want := time.Now(), probeAfter/2
				time.Sleep(want)
				s.Close()
				if stalls {
					want = cfg.WriteStall * 3 / 2
				}
				if took := (<-ended).Sub(began); took != want {
					t.Errorf("fast=%v stalls=%v: cancelled after %v, want %v", fast, stalls, took, want)
				}
			})
		}
	}
}
