package snippet

import (
	"slices"
	"strings"
)

// The generated rules run once for each request, among HAProxy's http-request rules. This file finds the lines
// of the user's configuration with which the origin gets fewer or more requests than those rules have counted.

func (w *writer) warnOfMiscounts(sections []section) {
	const counted = "the requests that %q answers count against the limit, although they do not reach the origin; "
	for i, s := range sections {
		if !s.isMarked() {
			continue
		}
		if rule := firstLine(s.lines[slices.IndexFunc(s.lines, isMarker):], answersItself); rule != "" {
			w.warn(counted+"move %q below such rules in %s", rule, marker, s.name())
		}
		if rule := firstLine(s.lines, isPlainRedirect); rule != "" {
			w.warn(counted+"write it as %q, above %q", rule, "http-request "+rule, marker)
		}
		w.warnOfRetries(sections, i)
		for j, backend := range sections {
			if !s.routesTo(backend) {
				continue
			}
			if rule := firstLine(backend.lines, answersInBackend); rule != "" {
				w.warn(counted+"%smove %q from %s into each of its backends, below such rules", rule, s.beforeMovingMarker(), marker, s.name())
			}
			w.warnOfRetries(sections, j)
		}
	}
}

// beforeMovingMarker returns the step without which a section's own servers would lose their limit, or "".
func (s section) beforeMovingMarker() string {
	if firstLine(s.lines, func(words []string) bool { return words[0] == "server" || words[0] == "server-template" }) == "" {
		return ""
	}
	return "give the servers of " + s.name() + " a backend of their own, and "
}

// firstLine returns the first line whose words satisfy is, without its comment, or "".
func firstLine(lines []string, is func(words []string) bool) string {
	for _, line := range lines {
		if words := keywords(line); len(words) > 1 && is(words) {
			return strings.Join(words, " ")
		}
	}
	return ""
}

// answersItself reports whether a line is an http-request rule that refuses a request or responds to it.
func answersItself(words []string) bool {
	actions := []string{"auth", "cache-use", "deny", "redirect", "reject", "return", "silent-drop", "tarpit", "use-service"}
	return words[0] == "http-request" && slices.Contains(actions, words[1])
}

// isPlainRedirect reports whether a line is a redirect that runs after all http-request rules, wherever it stands.
func isPlainRedirect(words []string) bool { return words[0] == "redirect" }

// answersInBackend reports whether a backend's line ends a request that has passed the frontend.
func answersInBackend(words []string) bool {
	rejectsConnection := words[0] == "tcp-request" && (slices.Contains(words, "reject") || slices.Contains(words, "silent-drop"))
	return answersItself(words) || isPlainRedirect(words) || rejectsConnection
}

// warnOfRetries warns if the section with this index repeats requests that have reached the origin.
func (w *writer) warnOfRetries(sections []section, at int) {
	if sections[at].kind() == "frontend" || slices.Equal(setting(sections, at, "retries"), []string{"0"}) {
		return
	}
	events := setting(sections, at, "retry-on")
	if slices.ContainsFunc(events, func(event string) bool { return event != "none" && event != "conn-failure" }) {
		w.warn("the retries of %q are not counted, so a failing origin can get several times the limit; write \"retry-on conn-failure\" in %s",
			"retry-on "+strings.Join(events, " "), sections[at].name())
	}
}

// setting returns the arguments of a keyword for the section with this index: its own, or those of its defaults.
func setting(sections []section, at int, keyword string) []string {
	s := sections[at]
	for _, line := range slices.Backward(s.lines) {
		if words := keywords(line); len(words) > 0 && words[0] == keyword {
			return words[1:]
		}
	}
	for i, earlier := range slices.Backward(sections[:at]) {
		if s.mayInheritFrom(earlier) {
			return setting(sections, i, keyword)
		}
	}
	return nil
}

// mayInheritFrom reports whether a section takes its defaults from an earlier one, unless a later one also qualifies.
func (s section) mayInheritFrom(earlier section) bool {
	if earlier.kind() != "defaults" {
		return false
	}
	if from := slices.Index(s.header, "from"); from > 0 {
		return len(earlier.header) > 1 && slices.Equal(s.header[from+1:], earlier.header[1:2])
	}
	return s.kind() != "defaults"
}
