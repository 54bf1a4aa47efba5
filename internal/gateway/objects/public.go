package objects

import (
	"net/url"
	"regexp"
	"strings"
)

// namesObject reports whether a value of the field refers to something in the provider's account.
func (f field) namesObject(value string) bool {
	switch f.role {
	case optional:
		return strings.HasSuffix(value, tagMark)
	case required:
		return !isPublic(f.kind, value)
	case link, fileLink: // a sandbox's source may be a repository without a scheme
		return isPrivateLink(value, f.role == fileLink && !strings.HasPrefix(value, "github.com/"))
	}
	return false
}

// idForm matches the IDs of stored objects at OpenAI, Azure, Anthropic and Gemini.
var idForm = regexp.MustCompile(`^((c?file|assistant|resp|conv|vs|vsfb|cntr|container|batch|msgbatch|upload|video|skill|ftjob|pmpt)[-_]|(files|cachedContents)/)([[:alnum:]]{12,})$`)

// hasIDForm reports whether a value in an unknown field could name an object. The digit or capital letter
// tells a random suffix from a word, as in file_descriptions.
func hasIDForm(value string) bool {
	match := idForm.FindStringSubmatch(value)
	return match != nil && (match[3] != "" || strings.ContainsFunc(match[4], func(c rune) bool { return c < 'a' }))
}

// isPublic reports whether a value in the place of an ID is a keyword, or a name that every account has.
func isPublic(kind kind, value string) bool {
	switch kind {
	case kindModel:
		name := strings.ToLower(strings.TrimSpace(value))
		return !strings.HasPrefix(lastSegment(name), "ft:") && !strings.HasPrefix(name, "ft:") && !strings.Contains(name, ":ft-") &&
			!strings.Contains(name, ".ft-") && !strings.Contains(name, "tunedmodels/")
	case kindSkill: // such as pptx
		return !strings.HasPrefix(value, "skill") && strings.Trim(value, "abcdefghijklmnopqrstuvwxyz-") == ""
	case kindAgent:
		return value == "" || googleAgent.MatchString(value)
	case kindVoice:
		return !strings.HasPrefix(strings.ToLower(lastSegment(strings.TrimSpace(value))), "voice_")
	case kindItem: // the output of a local shell has the ID of its call
		return value == "" || strings.HasPrefix(value, "call_")
	}
	return value == "" || value == "auto" || value == "none" || value == "remote"
}

// googleAgent matches the names of Google's own agents. It is narrow, because an account's agents have
// names that their creators chose.
var googleAgent = regexp.MustCompile(`^(deep-research(-pro|-max)?|antigravity)(-preview)?-\d\d-\d{4}$`)

const geminiHost = "generativelanguage.googleapis.com"

// isPrivateLink reports whether the provider would read a URL with the account's permissions.
// otherwise is the result for text that is not clearly one or the other.
func isPrivateLink(value string, otherwise bool) bool {
	scheme, _, _ := strings.Cut(strings.TrimSpace(value), ":")
	switch strings.ToLower(scheme) {
	case "data":
		return false
	case "gs", "s3":
		return true
	case "http", "https":
		if u, err := url.Parse(value); err == nil {
			return strings.Contains(strings.ToLower(u.Host+u.Path), geminiHost) || otherwise && strings.Contains(u.Path, "/v1beta/files/")
		}
	}
	return otherwise || strings.HasPrefix(value, "files/") || strings.Contains(strings.ToLower(value), geminiHost)
}
