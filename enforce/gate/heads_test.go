//go:build slow

package gate_test

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/subak-io/subak/enforce/gate"
)

func unfinishedHTTP2(value string) string {
	var block, out bytes.Buffer
	hpack.NewEncoder(&block).WriteField(hpack.HeaderField{Name: "x-long", Value: value})
	out.WriteString(http2.ClientPreface)
	fr := http2.NewFramer(&out, nil)
	fr.WriteSettings()
	fr.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: block.Next(16000)})
	for block.Len() > 0 {
		fr.WriteContinuation(1, false, block.Next(16000))
	}
	return out.String()
}

func TestUnfinishedHeadsAreEvictedForClientsThatFinishTheirs(t *testing.T) {
	const start, flood = "GET / HTTP/1.1\r\nHost: a\r\n", 300
	long := strings.Repeat("~", 60_000)
	var fields strings.Builder
	for i := range 1800 {
		fmt.Fprintf(&fields, "%x:\r\n", i)
	}
	for name, tc := range map[string]struct {
		checks bool
		head   string
	}{
		"one field":   {false, start + "X-Long: " + long},
		"many fields": {false, start + fields.String()},
		"check":       {true, start + "X-Long: " + long},
		"HTTP/2":      {false, unfinishedHTTP2(long)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newPipeServer(t, gate.Config{Name: "edge", Check: gate.Check{Enabled: tc.checks}}, nothing)
				kept, slow := s.connect(t), s.connect(t)
				ask := func(c io.ReadWriter, text string) {
					t.Helper()
					io.WriteString(c, text)
					answer := make([]byte, 1000)
					n, err := c.Read(answer)
					if !bytes.HasPrefix(answer, []byte("HTTP/1.1 200")) {
						t.Errorf("%q, %v", answer[:n], err)
					}
				}
				large := start + "Cookie: " + long + "\r\n\r\n"
				ask(kept, large)
				io.WriteString(slow, start)
				for range flood {
					c := s.connect(t)
					go io.Copy(io.Discard, c)
					io.WriteString(c, tc.head)
				}
				synctest.Wait()
				if open := metric(t, serverCollector(s.Server), "budget_gate_connections"); open > 220 || open < 150 {
					t.Errorf("%v of %d connections are open", open, flood)
				}
				ask(kept, large)
				ask(slow, "\r\n")
				ask(s.connect(t), large)
			})
		})
	}
}

func TestABodyThatNobodyWantsKeepsNoLargeHeadInMemory(t *testing.T) {
	for _, tc := range []struct {
		path, status string
		cookie       int
		want         time.Duration
	}{
		{"/refused", "403", 60_000, time.Second},
		{"/v1/check", "403", 60_000, time.Second},
		{"/v1/check", "403", 10, gate.DefaultBodyStall + time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg := gate.Config{Backends: to(mustURL("http://127.0.0.1:1")), Check: gate.Check{Enabled: true}, OnUnknown: gate.UnknownDeny}
			c := newPipeServer(t, cfg, newFixture(t, 1, 1).gate(cfg).ServeHTTP).connect(t)
			fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\nCookie: %s\r\n\r\n", tc.path, strings.Repeat("a", tc.cookie))
			c.SetReadDeadline(time.Now().Add(tc.want))
			if answer, err := io.ReadAll(c); err != nil || !strings.HasPrefix(string(answer), "HTTP/1.1 "+tc.status) {
				t.Errorf("%s with a cookie of %d bytes: %.40q, %v", tc.path, tc.cookie, answer, err)
			}
			time.Sleep(time.Second) // the connection lingers
		})
	}
}
