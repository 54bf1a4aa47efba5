package accesslog

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"
)

const traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

func usual() *Entry {
	return &Entry{
		Time: time.Date(2026, 3, 1, 13, 4, 5, 7e6, time.FixedZone("", 3600)), Took: 1020 * time.Microsecond, Listener: "edge", Frontend: "proxy",
		Client: netip.MustParseAddr("203.0.113.7"), Method: "GET", Host: "example.com", Path: "/a", UserAgent: "curl/8", Traceparent: traceparent,
		Decision: Refused, Cause: "each", Budget: "origin", Class: "low", Tenant: "secret", Cost: 1, Status: 429, Bytes: 12,
	}
}

// lineOf formats e after passing it through a batch as the second entry.
func lineOf(e *Entry, cfg *Config) (line string) {
	var b batch
	b.add(&Entry{Detail: "of another request", Backend: "b", Cut: true})
	b.add(e)
	for e := range b.entries() {
		line = string(e.appendLine(nil, cfg))
	}
	return line
}

func lengthAsID(name string) uint64 { return uint64(len(name)) }

func TestALineNamesClientAndLimitButNoTenantsName(t *testing.T) {
	const want = `{"time":"2026-03-01T12:04:05.007Z","node":"a","listener":"edge","door":"proxy","client":"203.0.113.7","method":"GET",` +
		`"host":"example.com","path":"/a","status":429,"decision":"refused","cause":"each","budget":"origin","class":"low",` +
		`"tenant_id":"0000000000000006","cost":1,"bytes":12,"duration_ms":1.020,"trace_id":"4bf92f3577b34da6a3ce929d0e0e4736",` +
		`"span_id":"00f067aa0ba902b7","user_agent":"curl/8"}` + "\n"
	if got := lineOf(usual(), &Config{Node: "a", TenantID: lengthAsID}); got != want {
		t.Errorf("got  %swant %s", got, want)
	}
}

func FuzzClientTextIsAlwaysEscaped(f *testing.F) {
	for _, s := range []string{
		"a", `","decision":"admitted`, "a\r\n{}", "\\", "\x1b[2J\x7f\u009b", "\u202e\u2028", "\xff\xc3", "é😀\U000e0001", traceparent,
		strings.Repeat("€", 400), strings.Repeat("\x00", 2000),
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		e := usual()
		e.Method = s
		e.Host = s
		e.Path = s
		e.Domain = s
		e.UserAgent = s
		e.Tenant = s
		e.Traceparent = s
		line, _ := strings.CutSuffix(lineOf(e, &Config{TenantID: lengthAsID, Names: true}), "\n")
		if !utf8.ValidString(line) || strings.ContainsFunc(line, func(r rune) bool { return !unicode.IsPrint(r) }) {
			t.Fatalf("a terminal would not show %q", line)
		}
		var got map[string]any
		if err := json.Unmarshal([]byte(line), &got); err != nil || got["decision"] != "refused" {
			t.Fatalf("%v: %s", err, line)
		}
		if id, _ := got["tenant_id"].(string); s != "" && id != fmt.Sprintf("%016x", len(s)) {
			t.Errorf("the id %s is not that of the whole name", id)
		}
		var want string
		reference, _ := json.Marshal(s)
		json.Unmarshal(reference, &want)
		for field, maxLen := range map[string]int{"method": textMax, "host": textMax, "path": pathMax, "domain": textMax, "user_agent": textMax, "tenant": textMax} {
			text, _ := got[field].(string)
			start, cut := strings.CutSuffix(text, "…")
			if shortened := len(s) > maxLen && cut && len(start) >= maxLen && strings.HasPrefix(want, start); text != want && !shortened {
				t.Errorf("%s: got %q, want %q", field, text, want)
			}
			if utf8.RuneCountInString(start) > maxLen {
				t.Errorf("%s has %d bytes", field, len(text))
			}
		}
	})
}

func TestOnlyAValidTraceparentIsLogged(t *testing.T) {
	for header, valid := range map[string]bool{
		traceparent: true, "01" + traceparent[2:] + "-later": true,
		traceparent + "-later": false, "ff" + traceparent[2:]: false, strings.ToUpper(traceparent): false, traceparent[:54]: false,
		"00-" + strings.Repeat("0", 32) + traceparent[35:]: false, traceparent[:36] + "0000000000000000-01": false,
	} {
		if trace, span := parseTraceparent(header); (trace != "") != valid || (span != "") != valid {
			t.Errorf("%s gives %q and %q", header, trace, span)
		}
	}
}

func TestARequestAllocatesNothingForItsEntry(t *testing.T) {
	l, e := New(Config{TenantID: lengthAsID}), usual()
	l.pending = batch{make([]record, 0, 200), make([]byte, 0, batchBytes)}
	if n := testing.AllocsPerRun(100, func() { l.Write(e) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkLine(b *testing.B) {
	e, cfg, buf := usual(), &Config{TenantID: lengthAsID}, make([]byte, 0, 1000)
	for b.Loop() {
		e.appendLine(buf, cfg)
	}
}
