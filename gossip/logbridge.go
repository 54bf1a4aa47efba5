package gossip

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"
)

// logBridge turns memberlist's text log into slog records, at most one per kind and
// period, and counts every warning and error. This log is also the only place where
// memberlist reports nodes with another label or key.
type logBridge struct {
	log      *slog.Logger
	metrics  *metrics
	limit    *logLimit
	mismatch *keyMismatch
}

// reportKind says how to treat one kind of memberlist message.
type reportKind struct {
	text   string // substring to match
	kind   string
	refuse string // label of the refusal counter, if this is a refusal
	hint   string // advice for the operator
	level  slog.Level
	every  time.Duration
}

const (
	reportEvery = 10 * time.Second
	// refuseEvery limits the log lines about a refused node that keeps trying.
	refuseEvery = 10 * time.Minute
)

const keyHint = "a node with another gossip key, or none, is talking to this one"

// udpHint names the MTU, because probes carry relayed rows and can fill a datagram. A slow peer misses the
// short deadline of UDP, but not that of TCP.
const udpHint = "TCP works but UDP probes are lost: check that the peer has enough CPU, that firewalls pass UDP both ways, " +
	"and that the path's MTU is at least 1280"

// reportKinds is searched in order; the first match decides.
func reportKinds() []reportKind {
	w, d := slog.LevelWarn, slog.LevelDebug
	return []reportKind{
		{"unacceptable label", "label", reasonLabel, "a node of another cluster is talking to this one", w, refuseEvery},
		{"Decrypt packet failed", "key", reasonKey, keyHint, w, refuseEvery},
		{"o installed keys could decrypt", "key", reasonKey, keyHint, w, refuseEvery},
		{"encryption is configured but", "key", reasonKey, keyHint, w, refuseEvery},
		{"remote state is encrypted and", "key", reasonKey, keyHint, w, refuseEvery},
		// The delegate callbacks already log and count these two events, so log them only at debug
		// level here.
		{"Conflicting address", "conflict", "", "", d, reportEvery},
		{"gnoring alive message for", "refused_alive", "", "", d, reportEvery},
		{"handler queue full", "handoff_full", "", "memberlist drops messages: this process is starved of CPU", w, reportEvery},
		{"Too many pending push/pull", "busy", "", "", w, reportEvery},
		{"invalid checksum", "malformed", "", "", w, reportEvery},
		{"ailed to decode", "malformed", "", "", w, reportEvery},
		{"ecompress", "malformed", "", "", w, reportEvery},
		{"not supported", "malformed", "", "", w, reportEvery},
		{"label header", "malformed", "", "", w, reportEvery},
		{"truncated messages", "malformed", "", "", w, reportEvery},
		{"ailed to receive", "receive_failed", "", "", w, reportEvery},
		{"ailed to send", "send_failed", "", "", w, reportEvery},
		{"Refuting", "refute", "", "peers believed this node dead or suspect", slog.LevelInfo, reportEvery},
		{"Push/Pull with", "pushpull_failed", "", "", slog.LevelInfo, reportEvery},
		{"fallback TCP ping", "ping_failed", "", "", slog.LevelInfo, reportEvery},
		{"over TCP but UDP probes failed", "udp_blocked", "", udpHint, w, reportEvery},
		{"without encryption", "unencrypted", "", "", d, reportEvery}, // the caller has chosen that
		{"", "other", "", "", w, reportEvery},
	}
}

// Write implements io.Writer for a log.Logger without prefix and flags.
func (b *logBridge) Write(p []byte) (int, error) {
	level, text := splitLevel(p)
	if level < slog.LevelWarn { // routine messages about failure detection and connections
		if b.log.Enabled(context.Background(), slog.LevelDebug) {
			b.log.Debug("memberlist: " + text)
		}
		return len(p), nil
	}
	for _, k := range reportKinds() {
		if strings.Contains(text, k.text) {
			b.report(&k, text)
			break
		}
	}
	return len(p), nil
}

func (b *logBridge) report(k *reportKind, text string) {
	b.metrics.reports.WithLabelValues(k.kind).Inc()
	if k.refuse != "" {
		b.metrics.refused.WithLabelValues(k.refuse).Inc()
	}
	if k.refuse == reasonKey {
		b.mismatch.noteLogged(text)
	}
	ok, suppressed := b.limit.allow(k.kind, k.every)
	if !ok {
		return
	}
	attrs := []slog.Attr{slog.String("kind", k.kind), slog.String("text", text)}
	if k.hint != "" {
		attrs = append(attrs, slog.String("hint", k.hint))
	}
	if suppressed > 0 {
		attrs = append(attrs, slog.Int("suppressed", suppressed))
	}
	b.log.LogAttrs(context.Background(), k.level, "memberlist reports", attrs...)
}

// splitLevel reads "[LEVEL] memberlist: text". Lines without a level are warnings.
func splitLevel(p []byte) (slog.Level, string) {
	const maxLine = 512 // a line may quote untrusted strings
	p = bytes.TrimSpace(p)
	level := slog.LevelWarn
	if len(p) > 0 && p[0] == '[' {
		if end := bytes.IndexByte(p, ']'); end > 0 {
			switch string(p[1:end]) {
			case "DEBUG", "TRACE":
				level = slog.LevelDebug
			case "INFO":
				level = slog.LevelInfo
			}
			p = bytes.TrimSpace(p[end+1:])
		}
	}
	p = bytes.TrimPrefix(p, []byte("memberlist: "))
	return level, strings.ToValidUTF8(string(p[:min(len(p), maxLine)]), "?")
}

// logLimit allows one log line per key and period. Once it tracks maxLimitKeys keys, all further
// keys share one limit.
type logLimit struct {
	mu   sync.Mutex
	last map[string]*limited
}

type limited struct {
	at         time.Time
	suppressed int
}

const maxLimitKeys = 512

func newLogLimit() *logLimit { return &logLimit{last: make(map[string]*limited)} }

// allow says whether to log now, and how many lines were suppressed since the last one.
func (l *logLimit) allow(key string, every time.Duration) (ok bool, suppressed int) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last[key] == nil && len(l.last) >= maxLimitKeys {
		key = "overflow"
	}
	e := l.last[key]
	if e == nil {
		e = &limited{}
		l.last[key] = e
	}
	if !e.at.IsZero() && now.Sub(e.at) < every {
		e.suppressed++
		return false, 0
	}
	suppressed = e.suppressed
	*e = limited{at: now}
	return true, suppressed
}

// logEvery logs at most one line per key and period, with the number of those left out.
func (s *sharedState) logEvery(key string, every time.Duration, level slog.Level, text string, args ...any) {
	if ok, suppressed := s.limit.allow(key, every); ok {
		s.log.Log(s.ctx, level, text, append(args, "suppressed", suppressed)...)
	}
}
