package config

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/credential"
	"github.com/subak-io/subak/internal/base/yamlfile"
)

// valueSource matches the start of a reference, without its default, which may be a secret.
var valueSource = regexp.MustCompile(`\$\{((?:env|file):[^:}]+)`)

// keySource returns where a backend's API key comes from, such as env:OPENAI_KEY, or "" if the key
// is written in the file. It identifies a provider account even after the key has been rotated.
// Clients store a hash of it in the IDs of their objects, so its form must never change.
func (k frontendChecker) keySource(path string, b *Backend) string {
	var sources []string
	for _, name := range slices.Sorted(maps.Keys(b.SetHeaders)) {
		written, _ := k.References().Written(yamlfile.Join(path+".set_headers", name))
		if found := valueSource.FindStringSubmatch(written); found != nil && credential.IsKeyHeader(name) {
			sources = append(sources, found[1])
		}
	}
	return strings.Join(sources, " ")
}

// warnTwins warns of a gateway's backends that only their order tells apart.
func (k frontendChecker) warnTwins(path string, l *Listener) {
	first := map[[3]string]*Backend{}
	for at, b := range l.eachBackend(path) {
		identity := [3]string{at[:strings.LastIndexByte(at, '[')], strings.TrimSuffix(b.URL, "/"), b.account()}
		if twin := first[identity]; twin == nil {
			first[identity] = b
		} else if l.Auth != nil && !maps.Equal(twin.SetHeaders, b.SetHeaders) {
			k.Warn(at, "has the url of an earlier backend, so reordering them would send requests for stored objects to the wrong account; give each its own name")
		}
	}
}

// account tells a backend apart from others with the same URL.
func (b *Backend) account() string {
	return cmp.Or(b.Name, b.keySource)
}
