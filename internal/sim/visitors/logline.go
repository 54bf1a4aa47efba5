package visitors

import (
	"bytes"
	"encoding/json"
	"net/netip"
	"time"

	"github.com/cespare/xxhash/v2"
)

// costMax is the highest cost that a rule can have.
const costMax = 1_000_000_000

// logLine is one request in an access log.
type logLine struct {
	arrived time.Time
	client  uint64 // a hash of the client's address and user agent
	cost    int64
	coarse  bool // the time has no fraction of a second

	// Only Subak's own log has the remaining fields.
	own, refused        bool
	node, budget, class string
}

// parseLogLine parses a line of Subak's access log, or of the common or combined log format.
func parseLogLine(text []byte) (line logLine, ok bool) {
	if bytes.HasPrefix(text, []byte("{")) {
		return parseOwnLine(text)
	}
	return parseCommonLine(text)
}

func parseOwnLine(text []byte) (line logLine, ok bool) {
	var e struct {
		Time                                  time.Time
		Node, Client, Decision, Budget, Class string
		Cost                                  int64
		Millis                                float64 `json:"duration_ms"`
		UserAgent                             string  `json:"user_agent"`
	}
	// A node's other messages may be in the same file. They have no decision.
	if json.Unmarshal(text, &e) != nil || e.Decision == "" || e.Time.IsZero() || e.Cost < 0 || e.Cost > costMax || e.Millis < 0 || e.Millis > 1e12 {
		return line, false
	}
	line = logLine{
		// The log has the time at which the request ended.
		arrived: e.Time.Add(-time.Duration(e.Millis * float64(time.Millisecond))),
		client:  xxhash.Sum64String(e.Client + " " + e.UserAgent), cost: max(e.Cost, 1),
		own: true, refused: e.Decision == "refused", node: e.Node, budget: e.Budget, class: e.Class,
	}
	if e.Client == "" {
		line.client = xxhash.Sum64(text) // nothing relates the request to another one
	}
	return line, true
}

// parseCommonLine parses a line of this form, in which the parts in braces are optional:
//
//	{host} address ident user [time] "request" status bytes {"referer" "user agent" {"forwarded for"}}
func parseCommonLine(text []byte) (line logLine, ok bool) {
	who, rest, _ := bytes.Cut(text, []byte(" ["))
	stamp, rest, found := bytes.Cut(rest, []byte(`] "`))
	fields := bytes.Fields(who)
	if !found || len(fields) < 3 {
		return line, false
	}
	at, err := time.Parse("02/Jan/2006:15:04:05 -0700", string(stamp))
	// Apache writes a quote within a field as \", and nginx as \x22.
	quoted := bytes.SplitN(bytes.ReplaceAll(rest, []byte(`\"`), nil), []byte(`"`), 8)
	if err != nil || len(quoted) < 2 {
		return line, false
	}
	address, agent := fields[len(fields)-3], []byte(nil)
	if len(quoted) > 4 {
		agent = quoted[4]
	}
	if len(quoted) > 6 {
		first, _, _ := bytes.Cut(quoted[6], []byte(","))
		if _, err := netip.ParseAddr(string(first)); err == nil {
			address = first
		}
	}
	return logLine{arrived: at, client: xxhash.Sum64(address)*31 + xxhash.Sum64(agent), cost: 1, coarse: !bytes.ContainsAny(stamp, ".,")}, true
}
