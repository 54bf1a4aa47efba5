package stats

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// packetMax is the maximum size of a statsd packet, in bytes. It keeps a UDP datagram within
	// one Ethernet frame.
	packetMax = 1400
	// ioTimeout limits each dial and write, and thus the delay at shutdown.
	ioTimeout = 2 * time.Second
)

// Statsd configures the destination and format for Push.
type Statsd struct {
	// Address is HOST:PORT.
	Address string
	// Network is tcp or udp. The default is tcp, and udp for DogStatsD.
	Network string
	// Every is the time between two reports; 0 means 10 s.
	Every time.Duration
	// Tags are added to every metric.
	Tags map[string]string
	// Dog selects DogStatsD's tag syntax. Otherwise tags are appended to the name, as in
	// .__tag=value.
	Dog bool
	// Rewrites apply only to DogStatsD. The first one that matches a name is used.
	Rewrites []Rewrite
}

// Rewrite moves parts of a name into tags. $1 in Name or in a tag's value is Pattern's first group.
type Rewrite struct {
	Pattern *regexp.Regexp
	Name    string
	Tags    map[string]string
}

// Push periodically sends the counters' increments to statsd, and a final time when ctx is
// canceled. Increments that accumulate while the server is unreachable are sent later. Each outage
// is logged once.
func (s *Stats) Push(ctx context.Context, to Statsd, log *slog.Logger) {
	p := newPusher(s, to)
	defer p.disconnect()
	tick := time.NewTicker(cmp.Or(max(to.Every, 0), 10*time.Second))
	defer tick.Stop()
	for failing := false; ctx.Err() == nil; {
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
		err := p.report()
		if err != nil && !failing {
			log.Warn("cannot send metrics to statsd; if you run none, set USE_STATSD=false", "address", to.Address, "err", err)
		}
		failing = err != nil
	}
}

type pusher struct {
	stats *Stats
	to    Statsd
	conn  net.Conn
	sent  map[*atomic.Uint64]uint64

	packet []byte
	err    error // the first error of the current report
}

func newPusher(s *Stats, to Statsd) *pusher {
	if to.Dog {
		to.Network = cmp.Or(to.Network, "udp")
	}
	to.Network = cmp.Or(to.Network, "tcp")
	to.Rewrites = slices.Clone(to.Rewrites)
	for i := range to.Rewrites {
		r := &to.Rewrites[i]
		r.Name, r.Tags = braced(r.Name), maps.Clone(r.Tags)
		for tag, value := range r.Tags {
			r.Tags[tag] = braced(value)
		}
	}
	return &pusher{stats: s, to: to, sent: map[*atomic.Uint64]uint64{}}
}

func (p *pusher) report() error {
	if p.conn == nil {
		conn, err := net.DialTimeout(p.to.Network, p.to.Address, ioTimeout)
		if err != nil {
			return err
		}
		p.conn = conn
	}
	p.err = nil
	p.stats.each(func(c counter) {
		if n := p.takeDelta(c.value); n > 0 {
			name, tags := p.format(c.name())
			p.write(fmt.Appendf(nil, "%s:%d|c%s\n", name, n, tags))
		}
	})
	name, tags := p.format(timerName)
	for millis := range p.stats.took {
		// statsd timers normally need one line per call. To send fewer lines, report each full
		// hundred of calls as one line with a sample rate of 0.01, and the remaining calls
		// individually.
		n := p.takeDelta(&p.stats.took[millis])
		for range n / 100 {
			p.write(fmt.Appendf(nil, "%s:%d|ms|@0.01%s\n", name, millis, tags))
		}
		for range n % 100 {
			p.write(fmt.Appendf(nil, "%s:%d|ms%s\n", name, millis, tags))
		}
	}
	p.flush()
	if p.err != nil {
		p.disconnect()
	}
	return p.err
}

// takeDelta returns a counter's unsent increment, and marks it as sent. After a write error it
// returns 0, which leaves the increment for the next report.
func (p *pusher) takeDelta(value *atomic.Uint64) uint64 {
	now, before := value.Load(), p.sent[value]
	if p.err != nil || now == before {
		return 0
	}
	p.sent[value] = now
	return now - before
}

// format returns the metric name that starts a statsd line, and the tags that end it.
func (p *pusher) format(name string) (head, tail string) {
	if !p.to.Dog {
		for _, tag := range slices.Sorted(maps.Keys(p.to.Tags)) {
			name += ".__" + tag + "=" + replaceSeparators(p.to.Tags[tag], ".:|")
		}
		return name, ""
	}
	var tags []string
	for tag, value := range p.to.Tags {
		tags = append(tags, tag+":"+replaceSeparators(value, ".:|,"))
	}
	for _, r := range p.to.Rewrites {
		if groups := r.Pattern.FindStringSubmatchIndex(name); groups != nil {
			for tag, value := range r.Tags {
				tags = append(tags, tag+":"+replaceSeparators(string(r.Pattern.ExpandString(nil, value, name, groups)), ","))
			}
			name = string(r.Pattern.ExpandString(nil, r.Name, name, groups))
			break
		}
	}
	if len(tags) == 0 {
		return name, ""
	}
	slices.Sort(tags)
	return name, "|#" + strings.Join(tags, ",")
}

// replaceSeparators replaces the separators in s with underscores.
func replaceSeparators(s, separators string) string {
	return strings.Map(func(r rune) rune {
		if strings.ContainsRune(separators, r) {
			return '_'
		}
		return r
	}, s)
}

func (p *pusher) write(line []byte) {
	if len(p.packet)+len(line) > packetMax {
		p.flush()
	}
	p.packet = append(p.packet, line...)
}

func (p *pusher) flush() {
	if p.err == nil && len(p.packet) > 0 {
		if p.err = p.conn.SetWriteDeadline(time.Now().Add(ioTimeout)); p.err == nil {
			_, p.err = p.conn.Write(p.packet)
		}
	}
	p.packet = p.packet[:0]
}

func (p *pusher) disconnect() {
	if p.conn != nil {
		p.conn.Close()
		p.conn = nil
	}
}
