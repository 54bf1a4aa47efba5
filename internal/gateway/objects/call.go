package objects

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"strings"
)

// refsMax bounds the objects that one request may name. A batch has at most 100,000 requests.
const refsMax = 100_000

// Policy is a listener's treatment of objects.
type Policy struct {
	// Isolate confines a team to inference and its own objects. Without it, nothing is refused.
	Isolate bool
	// Several is set if objects may be at different backends, so that their IDs need tags anyway.
	Several bool

	shared map[string]bool
}

// Share gives all teams the object whose ID ends a rule's path or is its model. A pattern with a
// wildcard shares nothing.
func (p *Policy) Share(pattern string) {
	if pattern == "" || strings.Contains(pattern, "*") {
		return
	}
	if p.shared == nil {
		p.shared = map[string]bool{}
	}
	p.shared[lastSegment(pattern)] = true
	if i := strings.Index(pattern, "/projects/"); i >= 0 { // Vertex names a resource by its whole path
		p.shared[pattern[i+1:]] = true
	}
}

func lastSegment(path string) string { return path[strings.LastIndexByte(path, '/')+1:] }

// isShared accepts an ID alone, or as Gemini writes it. Any other prefix could name a second object.
func (p *Policy) isShared(id string) bool {
	for _, prefix := range [...]string{"https://" + geminiHost + "/v1beta/", "files/", cachePrefix, "fileSearchStores/"} {
		id = strings.TrimPrefix(id, prefix)
	}
	return p.shared[id]
}

// ref is an object that a request names.
type ref struct {
	kind    kind
	id      string // as the provider knows it
	suffix  string // the tag as the client sent it, or ""
	backend uint64
	flags   flags
	signed  bool // the tag's MAC is valid
	own     bool // the tag proves that the object is the team's
}

// Refusal is the response to a request that must not be forwarded.
type Refusal struct {
	Status int
	Detail string
}

// Call is the state of one request. Call ReadPath, ReadQuery, ReadHeader and ReadBody in that order,
// and Tag for the response.
type Call struct {
	*Policy
	Keys *Keys
	Team string
	// Origin is the gateway's scheme and host as the client sees them. See [Call.HasLinks].
	Origin string

	route     route
	path      string
	refs      []ref          // those in the path come first
	hasBatch  bool           // the body has a file whose lines were read as the requests of a batch
	named     map[string]int // indexes refs by ID
	stores    bool           // the body asks for something that the provider stores
	declines  bool           // the body has store: false
	choosesID bool           // the body proposes an ID for the response, which then proves nothing
}

func (c *Call) canTag() bool { return len(c.Keys.List) > 0 }

// Known reports whether the request's route is one of a model provider's.
func (c *Call) Known() bool { return c.route.action != unknown }

// IsUpload reports whether the request's body, if it is a form, is safe to forward unread. The file
// is then not accepted as the input of a batch.
func (c *Call) IsUpload() bool { return c.route.action == upload }

// Refuse returns a refusal, or nil if the listener does not isolate teams.
func (c *Call) Refuse(status int, format string, args ...any) *Refusal {
	if !c.Isolate {
		return nil
	}
	return &Refusal{status, "this gateway isolates teams: " + fmt.Sprintf(format, args...)}
}

func (c *Call) refuseWithoutKeys() *Refusal {
	return c.Refuse(http.StatusServiceUnavailable, "this node does not have the cluster's secret for the IDs of objects yet; try again")
}

// Ready refuses a request that would create an object whose ID cannot be tagged.
func (c *Call) Ready() *Refusal {
	if len(c.Keys.List) == 0 && c.positions() != nil {
		return c.refuseWithoutKeys()
	}
	return nil
}

// ReadHeader checks the IDs in a request's header, and removes their tags.
func (c *Call) ReadHeader(h http.Header) (refusal *Refusal) {
	profiles := h["Anthropic-User-Profile-Id"]
	for i := 0; i < len(profiles) && refusal == nil; i++ {
		profiles[i], refusal = c.read(profiles[i], field{required, kindOther})
	}
	return refusal
}

// aliasLength is the length of the name that the provider gets in place of a session's.
const aliasLength = 32

// alias returns a name for a session that no other team's names lead to. It needs no secret, and so
// never changes. It must be shorter than the name, because bodies are edited in place.
func (c *Call) alias(name string) (string, *Refusal) {
	if !c.Isolate || len(name) <= aliasLength {
		return name, c.refuseSessionName()
	}
	sum := sha256.Sum256([]byte(c.Team + "\x00" + name))
	return hex.EncodeToString(sum[:aliasLength/2]), nil
}

func (c *Call) refuseSessionName() *Refusal {
	return c.Refuse(http.StatusBadRequest, "the ID of a session must be a string of more than %d characters, such as a UUID", aliasLength)
}

// read checks the value of a field, and returns it as the provider must get it.
func (c *Call) read(text string, f field) (string, *Refusal) {
	if f.role == sessionName {
		return c.alias(text)
	}
	isUntaggedID := c.Isolate && f.role == optional && hasIDForm(text)
	if !isUntaggedID && !f.namesObject(text) {
		return text, nil
	}
	r := c.Keys.parse(c.Team, text)
	r.kind = f.kind
	if refusal := c.check(&r); refusal != nil {
		return text, refusal
	}
	i, seen := c.named[r.id]
	switch {
	case seen && c.refs[i].makesRedundant(&r):
	case len(c.refs) == refsMax:
		return r.id, c.Refuse(http.StatusBadRequest, "a request may name at most %d objects", refsMax)
	default:
		if c.named == nil {
			c.named = map[string]int{}
		}
		c.named[r.id], c.refs = len(c.refs), append(c.refs, r)
	}
	return r.id, nil
}

// makesRedundant reports whether later, a reference with the same ID, adds nothing to r. An item
// restricts the choice of backend less than other objects do, so it cannot stand for one of them.
func (r *ref) makesRedundant(later *ref) bool {
	return r.backend == later.backend && (r.kind != kindItem || later.kind == kindItem)
}

// check gives the same answer for another team's object as for one that does not exist.
func (c *Call) check(r *ref) *Refusal {
	switch {
	case !c.Isolate || c.isShared(r.id) && r.kind != kindBatchInput:
	case r.suffix != "" && len(c.Keys.List) == 0:
		return c.refuseWithoutKeys()
	case !r.own:
		fix := "create it again through the gateway, or ask the operator to share it with a rule whose path ends in the ID"
		if r.kind == kindItem {
			fix = "send the item with its content"
		}
		return c.Refuse(http.StatusNotFound, "your team has no object %.200q; use the ID exactly as the gateway returned it; "+
			"if the object is from elsewhere, or older than the isolation, %s", r.id+r.suffix, fix)
	case r.kind == kindBatchInput && r.flags&checkedInput == 0:
		return c.Refuse(http.StatusBadRequest, "the requests in the batch's input file were not checked; "+
			"upload it in one call to /files, as a .jsonl file of at most 64 MiB with the purpose batch")
	}
	return nil
}

// Placement says which backend should get a request.
type Placement struct {
	// Named is set if the request names an object at Backend. Home is set if it does not, but stores
	// one, which belongs with the team's other objects.
	Named, Home bool
	Backend     uint64
	Signed      bool // Backend comes from a valid tag
	// Only is set if the request must not go elsewhere when that backend is busy, nor, with Named,
	// when it fails.
	Only bool
	// Portable is set if only items are named. They may come with their content, as when a
	// conversation changes to a model that Backend does not serve.
	Portable bool
}

// Place returns the placement of a request that has been read. mayShare reports whether two backends
// may have the same objects.
func (c *Call) Place(mayShare func(a, b uint64) bool) (p Placement, _ *Refusal) {
	for i := range c.refs {
		switch r := &c.refs[i]; {
		case r.suffix == "":
		case !p.Named || p.Portable:
			p = Placement{Named: true, Backend: r.backend, Signed: r.signed, Portable: r.kind == kindItem, Only: r.kind != kindItem || !c.declines}
		case r.kind != kindItem && !mayShare(r.backend, p.Backend):
			return p, c.Refuse(http.StatusBadRequest, "%.200q is stored at another backend than the request's other objects, so no backend can serve the request; "+
				"create the older object again, or send its content in the request", r.id+r.suffix)
		}
	}
	if p.Named || !c.Several {
		return p, nil
	}
	switch c.route.action {
	case manage, upload, listAll:
		p.Home, p.Only = len(c.refs) == 0, true
	case respond, interact:
		p.Home = c.Isolate && !c.declines // so that a later turn can add one of the team's files
	}
	return p, nil
}
