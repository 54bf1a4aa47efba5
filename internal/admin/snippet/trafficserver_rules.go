package snippet

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// The snippet carries a rule's numeric settings to the second pass. No plugin can read a rule's strategy, or its settings
// for TLS and DNS. So those move into a rule for the second pass, which the site's rule names.

// luaFile is the name under which Traffic Server loads the snippet.
const luaFile = "subak.lua"

func (t *trafficServerFiles) checkRules(name string, depth int) {
	for _, l := range t.lines(name) {
		words := wordsOf(l)
		switch {
		case len(words) > 1 && words[0] == ".include" && depth < includeDepthMax:
			for _, included := range words[1:] {
				inDirectory, _ := filepath.Glob(filepath.Join(t.path(included), "*")) // a bad pattern is no directory
				if inDirectory == nil {
					inDirectory = []string{included}
				}
				for _, file := range inDirectory {
					t.checkRules(file, depth+1)
				}
			}
		case len(words) < 3 || !strings.Contains(words[0], "map") || words[0] == "reverse_map":
		case strings.Contains(words[1], fmt.Sprintf(".subak:%d/", t.Origins.Port())):
			t.rules = append(t.rules, strings.Join(words[:3], " "))
		case strings.Contains(words[2]+"/", "://"+t.Node.String()+"/"):
			t.found.refuse(l, "this rule leads to the node, which hides the origin from cache.config; give it the origin's URL")
		default:
			t.checkRule(l, words)
		}
	}
}

// remapRule is a rule of remap.config, divided between the passes.
type remapRule struct {
	kept       []string // the words that remain
	strategy   []string
	settings   []string // NAME=VALUE, for the second pass
	named      bool     // it already names a second rule
	sendsProxy bool
}

func (t *trafficServerFiles) checkRule(l span, words []string) {
	r := t.divide(words)
	unchanged := len(r.kept) == len(words)
	switch {
	case r.sendsProxy:
		t.found.refuse(l, whyNoProxyProtocol+", and remove proxy.config.http.proxy_protocol_out")
	case slices.Contains(r.settings, "proxy.config.ssl.client.sni_policy=server_name"):
		t.found.refuse(l, "the second pass has no TLS name from the visitor; write host for server_name")
	case r.named && !unchanged:
		t.found.refuse(l, "only the second pass connects to the origin; move the strategy and the settings for TLS and DNS into the rule that "+luaFile+" names")
	case !r.named && len(r.strategy)+len(r.settings) > 0:
		t.found.replace(l, r.split(words[1], t.Origins.Port()), "only the second pass connects to the origin, so it needs this rule's strategy and settings for TLS and DNS")
	}
}

func (t *trafficServerFiles) divide(words []string) (r remapRule) {
	var plugin string
	for _, word := range words {
		if name, ok := strings.CutPrefix(word, "@plugin="); ok {
			plugin = filepath.Base(name)
		}
		parameter, isParameter := strings.CutPrefix(word, "@pparam=")
		name, value, isInline := strings.Cut(parameter, "=")
		switch {
		case strings.HasPrefix(word, "@strategy="):
			r.strategy = append(r.strategy, word)
			continue
		case !isParameter:
		case plugin == "tslua.so":
			r.named = r.named || filepath.Base(parameter) == luaFile
		case plugin == "conf_remap.so" && isInline:
			if r.take(name, value) {
				continue
			}
		case plugin == "conf_remap.so", plugin == "header_rewrite.so":
			r.takeFrom(t.lines(parameter))
		}
		r.kept = append(r.kept, word)
	}
	return r
}

// takeFrom reads a file of conf_remap or header_rewrite.
func (r *remapRule) takeFrom(lines []span) {
	for _, l := range lines {
		switch words := wordsOf(l); {
		case len(words) > 3 && words[0] == "CONFIG":
			r.take(words[1], words[3])
		case len(words) > 2 && words[0] == "set-config":
			r.take(words[1], strings.Trim(words[2], `"`))
		}
	}
}

// take notes a setting, and reports whether it belongs to the second rule.
func (r *remapRule) take(name, value string) bool {
	r.sendsProxy = r.sendsProxy || sendsProxyProtocol(name, value)
	moves := strings.HasPrefix(name, "proxy.config.ssl.client.") || name == "proxy.config.hostdb.ip_resolve"
	if moves {
		r.settings = append(r.settings, name+"="+value)
	}
	return moves
}

// split returns the two rules. The name of the second comes from the first's text, so that no two rules share it.
func (r *remapRule) split(from string, port uint16) string {
	name, scheme := fmt.Sprintf("rule-%.4x", sha256.Sum256([]byte(strings.Join(r.kept, " ")))), "http"
	if strings.HasPrefix(from, "ws") {
		scheme = "ws"
	}
	var first []string
	for i, word := range r.kept {
		hasParameters := i+1 < len(r.kept) && strings.HasPrefix(r.kept[i+1], "@pparam=")
		if hasParameters || !strings.HasSuffix(word, "conf_remap.so") {
			first = append(first, word)
		}
	}
	// The snippet stands before the rule's own plugins, any of which may stop the later ones.
	at := slices.IndexFunc(first, func(word string) bool { return strings.HasPrefix(word, "@plugin=") })
	if at < 0 {
		at = len(first)
	}
	first = slices.Insert(first, at, "@plugin=tslua.so", "@pparam="+luaFile, "@pparam="+name)
	second := append([]string{fmt.Sprintf("map_with_recv_port %s://%s.subak:%d/ %[1]s://origins.subak/", scheme, name, port)}, r.strategy...)
	if len(r.settings) > 0 {
		second = append(second, "@plugin=conf_remap.so @pparam="+strings.Join(r.settings, " @pparam="))
	}
	return strings.Join(first, " ") + "\n" + strings.Join(second, " ")
}
