package config

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

// pathField is a field that names a file or a directory.
type pathField struct {
	field string
	value *string
	// secret is set for a key or token file, without which a node does not start.
	secret bool
}

// anchorPaths makes the relative paths in the configuration files start at those files, if that is
// where the keys and tokens are, and the working directory has none of them.
//
// Earlier releases always used the working directory. A configuration that started under them has its
// secrets there, and so keeps its meaning. The choice is made once for all paths, because a data
// directory or a log may not exist yet, and must not depend on that.
func anchorPaths(r *yamlfile.Report, c *Config) {
	beside := map[*string]string{}
	found := false
	for _, p := range c.pathFields() {
		from := r.Place(p.field)
		if *p.value == "" || filepath.IsAbs(*p.value) || from.Line == 0 { // flags and variables have no line
			continue
		}
		if p.secret && exists(*p.value) {
			return
		}
		beside[p.value] = filepath.Join(filepath.Dir(from.File), *p.value)
		found = found || p.secret && exists(beside[p.value])
	}
	if !found {
		return
	}
	for value, path := range beside {
		*value = path
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func (c *Config) pathFields() []pathField {
	all := []pathField{
		{"cluster.data_dir", &c.Cluster.DataDir, false},
		{"access_log.file", &c.AccessLog.File, false},
		{"gossip.key_file", &c.Gossip.KeyFile, true},
		{"admin.token_file", &c.Admin.TokenFile, true},
		{"admin.read_token_file", &c.Admin.ReadTokenFile, true},
		{"admin.keys_token_file", &c.Admin.KeysTokenFile, true},
	}
	if c.Prices != nil {
		all = append(all, pathField{"prices.file", &c.Prices.File, false})
	}
	if a := c.LimitAPI; a != nil {
		all = append(all, pathField{"limit_api.token_file", &a.TokenFile, true})
		all = append(all, a.TLS.pathFields("limit_api.tls")...)
	}
	for i := range c.KeyLimits {
		all = append(all, pathField{fmt.Sprintf("key_limits[%d].keys_file", i), &c.KeyLimits[i].KeysFile, false})
	}
	for i := range c.Listeners {
		all = append(all, c.Listeners[i].pathFields(fmt.Sprintf("listeners[%d]", i))...)
	}
	for i := range c.Envoy {
		all = append(all, c.Envoy[i].pathFields(fmt.Sprintf("envoy[%d]", i))...)
	}
	return all
}

func (l *Listener) pathFields(at string) []pathField {
	all := l.TLS.pathFields(at + ".tls")
	if l.Auth != nil {
		all = append(all, pathField{at + ".auth.key_file", &l.Auth.KeyFile, true})
	}
	if l.RefusalPage != builtInPage {
		all = append(all, pathField{at + ".refusal_page", (*string)(&l.RefusalPage), false})
	}
	if w := l.ExportWeights; w != nil && w.Envoy != nil {
		all = append(all, pathField{at + ".export_weights.envoy.file", &w.Envoy.File, false})
	}
	if w := l.ExportWeights; w != nil && w.Nginx != nil {
		all = append(all, pathField{at + ".export_weights.nginx.file", &w.Nginx.File, false})
	}
	return all
}

func (e *Envoy) pathFields(at string) []pathField {
	all := e.TLS.pathFields(at + ".tls")
	if e.RateLimit == nil {
		return all
	}
	all = append(all, pathField{at + ".ratelimit.dir", &e.RateLimit.Dir, false})
	if x := e.RateLimit.XDS; x != nil {
		all = append(all,
			pathField{at + ".ratelimit.xds.ca_file", &x.CAFile, false},
			pathField{at + ".ratelimit.xds.cert_file", &x.CertFile, false},
			pathField{at + ".ratelimit.xds.key_file", &x.KeyFile, false})
	}
	return all
}

func (t *TLS) pathFields(at string) []pathField {
	return []pathField{
		{at + ".cert_file", &t.CertFile, false},
		{at + ".key_file", &t.KeyFile, true},
		{at + ".dir", &t.Dir, false},
		{at + ".client_ca_file", &t.ClientCAFile, false},
	}
}
