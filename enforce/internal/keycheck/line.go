package keycheck

import (
	"slices"
	"strings"

	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// LineOf returns the listed name, such as *.shop.example, under which a host is counted by the limits
// per host that depend on a clearance. Hosts with the same line share their clearances. It returns "" if
// no such limit lists the host, or if two of them count it under different names.
func (ck *Checker) LineOf(host string) string {
	h := ck.Open()
	if h == nil {
		return ""
	}
	defer h.Close()
	return h.lineOf(host)
}

// lineOf uses the free capacity of h.text.
func (ks *keySet) lineOf(host string) (line string) {
	for i := range ks.byHost.Find(host).All {
		l := &ks.limits[i]
		if !l.definesLines {
			continue
		}
		ks.text = slices.Grow(ks.text, len(host))
		switch _, name, listed := l.Resolve(append(ks.text[len(ks.text):], host...)); {
		case !listed, string(name) == policy.Unlisted, string(name) == line:
		case line != "":
			return ""
		case string(name) == host:
			line = host // without an allocation
		default:
			line = string(name)
		}
	}
	return line
}

// siteOf returns the host part of a key in a limit with sharesSite. A clearance is valid for all hosts of
// a line, and a client must not get another count with each of them.
func (ks *keySet) siteOf(f *match.Request) string {
	if line := ks.lineOf(f.Hostname); line != "" {
		return strings.TrimPrefix(line, "*.")
	}
	return f.Hostname
}

func definesLines(l *policy.Limit) bool {
	return l.PerHost() && slices.ContainsFunc(l.AllMatches(), func(m policy.Match) bool { return m.Cleared != nil })
}

// sharesSite reports whether a limit counts only cleared requests, by their host and their client.
func sharesSite(l *policy.Limit) bool {
	return slices.Contains(l.Per, policy.Source{From: policy.Host}) && slices.Contains(l.Per, policy.Source{From: policy.Client}) &&
		!slices.ContainsFunc(l.Matches(), func(m policy.Match) bool { return m.Cleared == nil || !*m.Cleared })
}
