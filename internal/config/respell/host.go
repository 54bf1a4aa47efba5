package respell

import (
	"strings"

	"github.com/subak-io/subak/internal/base/hostname"
)

var (
	serverName = compile(`^server_name\s+|;$`)
	hostRegexp = compile(`[~^$\\|(]|^\.[*+]|\[\w-\w`)
	nextHost   = compile(`\s*,\s*|\s+`)
	scheme     = compile(`^(?i:[a-z*]+)://`)
	port       = compile(`([^:]):(?:\d+|\*)$`)
	colonLabel = compile(`(^|\.):[A-Za-z]\w*`)
	extraDots  = compile(`\.{2,}`)
)

// Host translates a host.
func Host(text string) *Mistake {
	if ordinaryHost().MatchString(text) {
		return nil
	}
	var r reader
	return settled(r.mistake(r.host(text)), false).certainIf(r.what != hostWithTwoStars)
}

const hostWithTwoStars = "has **, but one * already matches any text, dots included"

func (r *reader) host(text string) []Conditions {
	text = r.trim(text)
	if traefikCall().MatchString(text) {
		return r.traefik(text)
	}
	text = r.replace(text, serverName, "", "is in nginx's syntax, but a host is a pattern in which only * stands for other text")
	text = r.replace(text, braceName, "*", hasParameter)
	text = r.replace(text, angleName, "$1*", hasParameter)
	text = r.replace(text, colonLabel, "$1*", hasParameter)
	if hostRegexp().MatchString(text) {
		expression, marked := cutMarker(text)
		return eachOf(r.patternsOf(expression, anchors{!marked, !marked}), r.oneHost)
	}
	return eachOf(strings.Split(r.replace(text, nextHost, "\n", "is a list, but a match has one host"), "\n"), r.oneHost)
}

func (r *reader) oneHost(text string) []Conditions {
	text = r.replace(text, scheme, "", "is a URL, but only the name is matched")
	if name, path, ok := strings.Cut(text, "/"); ok {
		r.note("has a path, which has a field of its own")
		return r.hostAndPath(name, "/"+path)
	}
	text = r.replace(text, port, "$1", "matches no host, because hosts are compared without their ports")
	text = r.replace(text, stars, "*", hostWithTwoStars)
	text = r.replace(text, extraDots, ".", "matches no host, because it has an empty label")
	switch domain, dotted := strings.CutPrefix(text, "."); {
	case text == "_":
		r.note("matches no real host, although _ stands for all of them in nginx")
		return []Conditions{{}}
	case dotted && domain != "" && hostname.CanMatch(domain):
		r.note("matches no host, because it begins with a dot")
		return []Conditions{{Host: domain}, {Host: "*." + domain}}
	case text == "" || !hostname.CanMatch(text):
		r.note("matches no host")
		r.giveUp("write a name without a port, in which only * stands for other text, as in *.example.com")
	}
	return []Conditions{{Host: text}}
}

// cutMarker removes the ~ or ~* with which nginx marks a regular expression.
func cutMarker(text string) (expression string, marked bool) {
	expression, marked = strings.CutPrefix(text, "~")
	if marked {
		expression = strings.TrimSpace(strings.TrimPrefix(expression, "*"))
	}
	return expression, marked
}
