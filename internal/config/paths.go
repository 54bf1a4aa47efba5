package config

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/model/state"
)

const dataDirField = "cluster.data_dir"

// pathField is a field that names a file or a directory.
type pathField struct {
	field string
	value *string
}

// besideFile returns what a path means in a configuration file. Unless that file is in the working
// directory, the result is absolute, so that the output of config print is valid in the file's place.
func besideFile(file, path string) string {
	dir := filepath.Dir(file)
	isStream := slices.Contains([]string{"/dev", "/dev/fd", "/proc/self/fd"}, dir) // such as /dev/stdin, which has no directory
	if dir == "." || isStream || filepath.IsAbs(path) {
		return path
	}
	return absolute(filepath.Join(dir, path))
}

// absolute returns path unchanged if the working directory is unknown.
func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}

// anchorPaths makes each relative path in a configuration file start at that file. The working directory
// decides only about messages.
func anchorPaths(r *yamlfile.Report, c *Config) {
	for _, p := range c.pathFields() {
		written, from := *p.value, r.Place(p.field)
		if written == "" || from.Line == 0 { // flags and variables have no line
			continue
		}
		*p.value = besideFile(from.File, written)
		switch here := absolute(written); {
		case p.field == dataDirField:
			checkStrayState(r, c, here)
		case exists(here) && !exists(*p.value):
			r.Warn(p.field, fmt.Sprintf("a relative path starts at this file, and %s does not exist; if you mean the one in the working directory, write %q", *p.value, here))
		}
	}
}

// checkStrayState looks for a node's state in here, which is cluster.data_dir as seen from the working directory.
func checkStrayState(r *yamlfile.Report, c *Config, here string) {
	dir := c.Cluster.DataDir
	if !state.Exists(here) || isSameFile(here, dir) {
		return
	}
	what := fmt.Sprintf("a relative path starts at this file, so it means %s, but %s in the working directory has a node's state", dir, here)
	fix := fmt.Sprintf("write data_dir: %q to use that state, or data_dir: %q if it is not this node's", here, dir)
	if state.Exists(dir) {
		r.Warn(dataDirField, what+" too; "+fix)
		return
	}
	r.Warn(dataDirField, what+", so the node refuses to start; "+fix)
	c.strayState = Faults{r.Place(dataDirField).Fault(dataDirField, what, fix)}
}

// CheckDataDir returns an error if the node's state seems to be in the working directory and not in
// cluster.data_dir. A node that started without it would give every key its amount again.
func (c *Config) CheckDataDir() error {
	if c.strayState == nil || c.Cluster.DataDir == "" {
		return nil
	}
	return c.strayState
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func isSameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

func (c *Config) pathFields() []pathField {
	all := []pathField{
		{dataDirField, &c.Cluster.DataDir},
		{"access_log.file", &c.AccessLog.File},
		{"gossip.key_file", &c.Gossip.KeyFile},
		{"admin.token_file", &c.Admin.TokenFile},
		{"admin.read_token_file", &c.Admin.ReadTokenFile},
		{"admin.keys_token_file", &c.Admin.KeysTokenFile},
	}
	if c.Prices != nil {
		all = append(all, pathField{"prices.file", &c.Prices.File})
	}
	if a := c.LimitAPI; a != nil {
		all = append(all, pathField{"limit_api.token_file", &a.TokenFile})
		all = append(all, a.TLS.pathFields("limit_api.tls")...)
	}
	for i := range c.KeyLimits {
		all = append(all, pathField{fmt.Sprintf("key_limits[%d].keys_file", i), &c.KeyLimits[i].KeysFile})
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
		all = append(all, pathField{at + ".auth.key_file", &l.Auth.KeyFile})
	}
	if l.RefusalPage != builtInPage && l.RefusalPage != noPage {
		all = append(all, pathField{at + ".refusal_page", (*string)(&l.RefusalPage)})
	}
	if w := l.ExportWeights; w != nil && w.Envoy != nil {
		all = append(all, pathField{at + ".export_weights.envoy.file", &w.Envoy.File})
	}
	if w := l.ExportWeights; w != nil && w.Nginx != nil {
		all = append(all, pathField{at + ".export_weights.nginx.file", &w.Nginx.File})
		if command := w.Nginx.Reload; len(command) > 0 && strings.Contains(command[0], "/") { // otherwise it is found in $PATH
			all = append(all, pathField{at + ".export_weights.nginx.reload[0]", &command[0]})
		}
	}
	return all
}

func (e *Envoy) pathFields(at string) []pathField {
	all := e.TLS.pathFields(at + ".tls")
	if e.RateLimit == nil {
		return all
	}
	all = append(all, pathField{at + ".ratelimit.dir", &e.RateLimit.Dir})
	if x := e.RateLimit.XDS; x != nil {
		all = append(all,
			pathField{at + ".ratelimit.xds.ca_file", &x.CAFile},
			pathField{at + ".ratelimit.xds.cert_file", &x.CertFile},
			pathField{at + ".ratelimit.xds.key_file", &x.KeyFile})
	}
	return all
}

func (t *TLS) pathFields(at string) []pathField {
	return []pathField{
		{at + ".cert_file", &t.CertFile},
		{at + ".key_file", &t.KeyFile},
		{at + ".dir", &t.Dir},
		{at + ".client_ca_file", &t.ClientCAFile},
	}
}
