package forwarding

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/internal/base/clientaddr"
)

const (
	// ForwardedFor is the standard list of a request's earlier hops.
	ForwardedFor = "X-Forwarded-For"
	// ReceivedFor is the header in which a proxy's check carries the ForwardedFor that the proxy has received.
	// It is never trusted.
	ReceivedFor = "X-Subak-Forwarded-For"
)

// Frontend says which program has determined a request's client, and therefore has the setting to correct.
type Frontend uint8

// The frontends.
const (
	Listener Frontend = iota
	Nginx
	HAProxy
	NginxOrHAProxy // a Lua module that does not name its proxy
	Caddy
	Traefik
	Envoy
	Program
	Cache // in front of a listener with behind_cache
)

// Request is a request that a limit counts by its client's address.
type Request struct {
	Frontend Frontend
	Client   netip.Addr // as it is counted
	Limit    string     // see Finding
	Stated   bool       // a trusted peer has stated Client in a header of its own, so the other headers do not matter
	// Appended is set if the frontend has itself added its peer to ForwardedFor or Hops.
	Appended bool
	// Header has the request's headers. A frontend that has none sets Hops, the value of ForwardedFor.
	Header http.Header
	Hops   string
}

// sample keeps nothing of a request's memory.
type sample struct {
	at        int64
	frontend  Frontend
	client    netip.Addr
	limit     string
	forwarded bool   // a header names another client
	named     uint64 // a hash of that client
	resolved  bool   // the client is the first address that a header names, so a proxy is trusted
}

func (s *sample) recent(now int64) bool { return s.client.IsValid() && now-s.at <= int64(reportPeriod) }

func sampleOf(now int64, r *Request) sample {
	named, resolved := r.otherClient()
	return sample{
		at: now, frontend: r.Frontend, client: r.Client, limit: r.Limit,
		forwarded: named != "", named: xxhash.Sum64String(named), resolved: resolved,
	}
}

// otherClient returns the text in which a header names another client than the counted one. If there is none,
// resolved tells a client that a proxy has stated from one that has connected by itself.
func (r *Request) otherClient() (named string, resolved bool) {
	if r.Stated {
		return "", true
	}
	hops := r.hops()
	onlyClient := len(hops) == 1 && r.listsOnlyClient(hops[0]) // a proxy may have replaced the list by its own peer
	if len(hops) > 0 && !onlyClient {
		named = r.hopBeforeClient(hops)
		return named, named == ""
	}
	for _, key := range [...]string{"Cf-Connecting-Ip", "True-Client-Ip", "Fastly-Client-Ip", "X-Real-Ip", "X-Client-Ip"} {
		if key == "X-Real-Ip" && r.Frontend == Traefik {
			continue // the entry point for checks sets it to Traefik's own address
		}
		if values := r.Header[key]; len(values) > 0 && !r.isClient(values[0]) {
			return values[0], false
		}
	}
	return "", onlyClient && (!r.Appended || r.received() != nil)
}

// hops returns the lines that list the request's earlier hops.
func (r *Request) hops() []string {
	if r.Hops != "" {
		return []string{r.Hops}
	}
	if lines := r.received(); lines != nil {
		return lines
	}
	return r.Header[ForwardedFor]
}

// received returns the lines of ReceivedFor, or nil if the proxy has received none.
func (r *Request) received() []string {
	if lines := r.Header[ReceivedFor]; len(lines) > 0 && lines[0] != "" {
		return lines
	}
	return nil
}

// hopBeforeClient returns the entry to the left of the client's, or else the last entry. It returns "" if
// the client is the first.
func (r *Request) hopBeforeClient(lines []string) (last string) {
	passed := false
	for _, line := range slices.Backward(lines) {
		for line != "" {
			comma := strings.LastIndexByte(line, ',')
			entry := strings.TrimSpace(line[comma+1:])
			line = line[:max(comma, 0)]
			switch {
			case r.isClient(entry):
				passed = true
			case passed:
				return entry
			case last == "":
				last = entry
			}
		}
	}
	if passed {
		return ""
	}
	return last
}

func (r *Request) listsOnlyClient(line string) bool {
	line = strings.Trim(line, ", ") // Traffic Server writes a comma after an empty list
	return !strings.Contains(line, ",") && r.isClient(line)
}

func (r *Request) isClient(text string) bool {
	a, ok := clientaddr.Parse(text)
	return ok && a == r.Client
}
