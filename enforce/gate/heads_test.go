package gate_test

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"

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

func TestUnfinishedHeadsMakeRoomForClientsThatFinishTheirs(t *testing.T) {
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
					if n, err := c.Read(answer); !bytes.HasPrefix(answer, []byte("HTTP/1.1 200")) {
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
