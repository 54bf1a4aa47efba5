package config

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
)

func (k frontendChecker) probe(path string, l *Listener) {
	p := l.Probe
	if p == nil {
		return
	}
	if len(l.Backends) == 0 {
		if l.Steering == "" && k.OK() {
			k.Fault(path, "has no effect without backends", "list backends, or remove it")
		}
		return
	}
	if _, err := url.ParseRequestURI(p.Path); p.Path != "" && (err != nil || p.Path[0] != '/') {
		k.Fault(path+".path", fmt.Sprintf("%q is not a path", p.Path), "write a path such as /healthz")
	}
	k.interval(path+".interval", p.Interval, time.Minute)
	if u, err := url.Parse("//" + p.Host); err != nil || u.Host != p.Host || !httpguts.ValidHostHeader(p.Host) || strings.Contains(p.Host, "*") {
		k.Fault(path+".host", fmt.Sprintf("%q is not a host", p.Host), "write a name such as www.example.com, without scheme or path")
	}
	for _, name := range slices.Sorted(maps.Keys(p.Headers)) {
		switch {
		case strings.EqualFold(name, "Host"):
			k.Fault(path+".headers", "cannot set Host", "write the name as probe.host")
		case !httpguts.ValidHeaderFieldName(name):
			k.Fault(path+".headers", fmt.Sprintf("%q is not the name of a header", name), "write {Name: value}")
		case !httpguts.ValidHeaderFieldValue(p.Headers[name]):
			k.Fault(path+".headers", fmt.Sprintf("the value of %s has a line break or a control character", name), "write it on one line")
		}
	}
	if p.Path == "" && (p.Host != "" || len(p.Headers) > 0) {
		k.Fault(path+".path", "is missing, so the probe only opens a connection and sends no host or headers", "write a path such as /healthz")
	}
}
