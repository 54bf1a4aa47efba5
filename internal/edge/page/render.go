package page

import (
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
)

//go:embed *.js *.css
var files embed.FS

// source returns the compacted text of some of the files.
func source(names ...string) (text string) {
	for _, name := range names {
		content, _ := files.ReadFile(name) // they are embedded
		text += compact(string(content))
	}
	return text
}

// FileBytesMax bounds an operator's own page, which a flood makes the node send many times a second.
const FileBytesMax = 64 << 10

// BuiltInBytesMax bounds the built-in pages. A larger response would take a second write.
const BuiltInBytesMax = 3600

// Set holds the pages of a listener.
type Set struct {
	site, visitor [kinds]template // by Page.Visitor
	module        template
	// The header values that all responses share.
	contentType, noStore, challengeRetry []string
}

// template is the text of a page. The wait precedes afterWait, and the token precedes tail, unless those are empty.
type template struct {
	head, afterWait, tail string
	policy                []string // the Content-Security-Policy; nil for an operator's own page
}

const (
	siteBusy, siteSpent, visitorSpent = "This site is very busy", "This site has reached its limit", "You have reached your limit"

	waitMark     = "WAIT" // stands for a duration in words
	tryAgain     = `<p id="subak-retry">Please try again in ` + waitMark + ".</p>"
	notProcessed = "<p>What you sent was not processed. Please go back, and send it again in " + waitMark + ".</p>"
	solveQuietly = "solve(document.currentScript.dataset.token,()=>{})"
)

// New returns the pages. If own is not empty, that HTML replaces the refusal pages.
func New(own string) *Set {
	s := *builtInSet()
	if own != "" {
		s.site[Retry] = withScript(own, repeating("retry.js"))
		s.site[Later], s.site[Form], s.site[Never] = template{head: own}, template{head: own}, template{head: own}
		// The braces keep the script's names apart from those of the page.
		s.site[Resend] = withScript(own, "{"+source("solve.js")+solveQuietly+"}")
		copy(s.visitor[Retry:], s.site[Retry:])
	}
	return &s
}

// builtInSet is shared, because every listener needs it, and again after each change of its limits.
var builtInSet = sync.OnceValue(func() *Set {
	pages := func(brief, lasting string) [kinds]template {
		return [kinds]template{
			Challenge: builtIn(brief, "<p>Please try again later, or allow JavaScript and cookies.</p><button hidden>Try again</button>", repeating("solve.js", "show.js", "challenge.js")),
			Retry:     builtIn(brief, tryAgain, repeating("retry.js")),
			Later:     builtIn(lasting, tryAgain, ""),
			Form:      builtIn(lasting, notProcessed, ""),
			Never:     builtIn("This request is not allowed", "<p>The site has refused it, and trying again will not help.</p>", ""),
		}
	}
	s := &Set{contentType: []string{"text/html; charset=utf-8"}, noStore: []string{"no-store"}, challengeRetry: []string{"5"}}
	s.site, s.visitor = pages(siteBusy, siteSpent), pages(visitorSpent, visitorSpent)
	s.site[Resend] = builtIn(siteBusy, notProcessed+"<button hidden>Go back</button>", source("solve.js", "show.js", "form.js"))
	s.visitor[Resend] = builtIn(visitorSpent, notProcessed, source("solve.js")+solveQuietly) // a clearance need not lift the visitor's own limit
	s.module = template{head: source("solve.js") + `await new Promise(done=>solve("`, tail: `",done));` + source("pictures.js")}
	return s
})

// Plain returns a page without a script, for a proxy's own refusals. wait is its expression for a duration in words.
func Plain(wait string) string {
	t := builtIn(siteBusy, tryAgain, "")
	return t.head + wait + t.afterWait
}

// repeating returns a script that calls again.js, whose copy of the page must only go back.
func repeating(names ...string) string {
	return `if(location.protocol=="blob:")history.back();else{` + source("again.js") + source(names...) + "}"
}

func builtIn(title, body, script string) template {
	css := source("page.css")
	// The empty icon keeps the browser from requesting one.
	t := withScript(`<!doctype html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">`+
		`<title>`+title+`</title><link rel="icon" href="data:,"><style>`+css+`</style><h1>`+title+`</h1>`+body, script)
	policy := "default-src 'none'; base-uri 'none'; form-action 'none'; img-src data:; style-src " + hashSource(css)
	if script != "" {
		policy += "; script-src " + hashSource(script)
	}
	t.policy = []string{policy}
	t.head, t.afterWait, _ = strings.Cut(t.head, waitMark)
	return t
}

// withScript appends a script to a page. Browsers run it even if it follows </html>.
func withScript(html, script string) template {
	if script == "" {
		return template{head: html}
	}
	return template{head: html + `<script data-token="`, tail: `">` + script + `</script>`}
}

func hashSource(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
}

var (
	commentLine = regexp.MustCompile(`(?m)^\s*//.*$`)
	// paddedSign matches a string, which stays as it is, or a sign with the spaces around it.
	paddedSign = regexp.MustCompile(`("[^"]*"|` + "`[^`]*`" + `)|\s*([-+*/%^&|<>=?:;{}(),![])\s*`)
	shorter    = strings.NewReplacer("const ", "let ", "const[", "let[", ";}", "}")
)

// compact shortens a script or style sheet, because a flood gets a page with every request.
func compact(source string) string {
	return shorter.Replace(strings.TrimSpace(paddedSign.ReplaceAllString(commentLine.ReplaceAllString(source, ""), "$1$2")))
}

// SetHeaders sets the headers that belong to a page even if its body is not sent.
func (s *Set) SetHeaders(h http.Header, p *Page) {
	h["Cache-Control"] = s.noStore
	if p.Kind == Challenge {
		h["Retry-After"] = s.challengeRetry
	} else if p.Seconds > 0 {
		h["Retry-After"] = []string{strconv.FormatInt(p.Seconds, 10)}
	}
}

var buffers = sync.Pool{New: func() any { return new([]byte) }}

// Write sends a page. Headers that are already set on w are sent too.
func (s *Set) Write(w http.ResponseWriter, status int, p *Page) {
	t := &s.site[p.Kind]
	if p.Visitor {
		t = &s.visitor[p.Kind]
	}
	h := w.Header()
	buf := buffers.Get().(*[]byte)
	*buf = append((*buf)[:0], t.head...)
	if t.afterWait != "" {
		*buf = append(appendWait(*buf, p.Seconds), t.afterWait...)
	}
	if t.tail != "" {
		*buf = append(p.AppendToken(*buf), t.tail...)
	}
	s.SetHeaders(h, p)
	if t.policy != nil {
		h["Content-Security-Policy"] = t.policy
	}
	h["Content-Type"], h["Content-Length"] = s.contentType, []string{strconv.Itoa(len(*buf))}
	w.WriteHeader(status)
	_, _ = w.Write(*buf) // the client may be gone
	buffers.Put(buf)
}

// appendWait appends a duration in words. It rounds up, so that the visitor does not return too early.
func appendWait(dst []byte, seconds int64) []byte {
	lengths, units := [...]int64{86400, 3600, 60, 1}, [...]string{" days", " hours", " minutes", " seconds"}
	for i, length := range lengths {
		if seconds >= 2*length {
			return append(strconv.AppendInt(dst, (seconds-1)/length+1, 10), units[i]...)
		}
	}
	return append(dst, "a second"...)
}

// WriteModule sends a JavaScript module that solves the puzzle of a challenge, and ends once the visitor is
// cleared. If challenge is nil, the module is empty.
func (s *Set) WriteModule(w http.ResponseWriter, challenge *Page) {
	var text []byte
	if challenge != nil {
		text = make([]byte, 0, len(s.module.head)+TokenBytes+len(s.module.tail))
		text = append(challenge.AppendToken(append(text, s.module.head...)), s.module.tail...)
	}
	h := w.Header()
	h["Cache-Control"] = s.noStore
	h["Content-Type"] = []string{"text/javascript"}
	h["Content-Length"] = []string{strconv.Itoa(len(text))}
	w.WriteHeader(http.StatusOK)
	_, _ = w.Write(text) // the client may be gone
}
