package objects

import (
	"bytes"
	"mime"
	"net/http"
	"slices"
	"strings"
)

// partsMax bounds the parts of a form. A skill may have several hundred files.
const partsMax = 1024

// ReadBody checks the IDs in a request's entire body, removes their tags in place, and returns the
// body's new length.
func (c *Call) ReadBody(h http.Header, body []byte) (int, *Refusal) {
	if len(body) == 0 {
		return 0, nil
	}
	readsAllIDs := c.Isolate || c.Several // otherwise the only task is to remove tags
	if !readsAllIDs && !bytes.Contains(body, []byte(tagMark)) {
		return len(body), nil
	}
	e := editor{data: body}
	refusal := c.readBody(h, &e)
	return e.finish(), refusal
}

func (c *Call) readBody(h http.Header, e *editor) *Refusal {
	if slices.ContainsFunc(h["Content-Encoding"], func(name string) bool { return !strings.EqualFold(name, "identity") }) {
		return c.Refuse(http.StatusBadRequest, "a compressed body cannot be checked; send it without Content-Encoding")
	}
	if types := h["Content-Type"]; len(types) > 1 || len(types) == 1 && types[0] != "application/json" {
		kind, params, err := mime.ParseMediaType(types[0])
		switch {
		case err != nil || len(types) > 1 || !isUTF8(params["charset"]):
			return c.Refuse(http.StatusBadRequest, "the request must have one valid Content-Type, with no charset other than UTF-8")
		case kind == "multipart/form-data" && !strings.Contains(strings.ToLower(types[0]), "boundary*"):
			return c.readForm(e, params["boundary"])
		case strings.HasSuffix(kind, "json"), kind == "text/plain":
		// curl -d sends JSON as a form. Without an equals sign, it has no fields as a form.
		case kind != "application/x-www-form-urlencoded" || bytes.IndexByte(e.data, '=') >= 0:
			return c.Refuse(http.StatusBadRequest, "a body of this type cannot be checked; send Content-Type: application/json")
		}
	}
	return c.readJSON(e, 0, len(e.data), field{}, inRequest)
}

func isUTF8(charset string) bool {
	return charset == "" || strings.EqualFold(charset, "utf-8") || strings.EqualFold(charset, "utf8")
}

// MayBeBatch reports whether an upload that begins with head looks like the input of a batch. A
// wrong guess is safe; see [Call.IsUpload].
func MayBeBatch(head []byte) bool {
	has := func(text string) bool { return bytes.Contains(head, []byte(text)) }
	switch {
	case has(`"custom_id"`): // a member of a batch's lines
		return true
	case has("\r\n\r\nbatch\r\n"): // the value of the form's purpose field
		return true
	}
	return has(`.jsonl"`) && has(`"body"`) // a JSON Lines file of requests
}

// formPart is a part of a form, with the offsets of its content.
type formPart struct {
	name     string
	isFile   bool
	from, to int
}

func (c *Call) readForm(e *editor, boundary string) (refusal *Refusal) {
	parts, ok := splitForm(e.data, boundary)
	if !ok {
		return c.Refuse(http.StatusBadRequest, "the form cannot be checked: it is damaged, has an encoded part, or has more than %d parts", partsMax)
	}
	isBatch := c.uploadsBatch(parts, e.data)
	for _, p := range parts {
		f, in := c.fieldOfName(inRequest, p.name)
		switch content := e.data[p.from:p.to]; {
		case isBatch && p.mayBeFile():
			c.hasBatch, refusal = true, c.readBatch(e, p.from, p.to)
		case p.name == "prompt", p.isFile && (f.role == plain || f.role == optional), p.isFile && in == inReference:
		case beginsAsJSON(content):
			refusal = c.readJSON(e, p.from, p.to, f, in)
		case f.role != plain:
			var id string
			if id, refusal = c.read(string(content), f); len(id) < len(content) {
				e.replace(p.from, p.to, id)
			}
		}
		if refusal != nil {
			return refusal
		}
	}
	return nil
}

func (p *formPart) mayBeFile() bool { return p.isFile || strings.EqualFold(p.name, "file") }

func (c *Call) uploadsBatch(parts []formPart, body []byte) bool {
	return c.route == route{upload, kindFile} && slices.ContainsFunc(parts, func(p formPart) bool {
		return p.name == "purpose" && string(body[p.from:p.to]) == "batch"
	})
}

// BatchFile returns the content of the batch's input file that a request uploads. It returns nil for any
// other request, and for a form in which the provider might take another part for that file.
func (c *Call) BatchFile(h http.Header, body []byte) []byte {
	if !c.IsUpload() || len(h["Content-Type"]) != 1 || h["Content-Encoding"] != nil {
		return nil
	}
	_, params, _ := mime.ParseMediaType(h["Content-Type"][0])
	parts, _ := splitForm(body, params["boundary"])
	if !c.uploadsBatch(parts, body) {
		return nil
	}
	if files := slices.DeleteFunc(parts, func(p formPart) bool { return !p.mayBeFile() }); len(files) == 1 {
		return body[files[0].from:files[0].to]
	}
	return nil
}

// beginsAsJSON reports whether a form's field may hold nested fields.
func beginsAsJSON(content []byte) bool {
	return bytes.HasPrefix(bytes.TrimLeft(content, "[ \t\r\n"), []byte("{")) || bytes.HasPrefix(content, []byte(`["`))
}

// splitForm accepts a form only if all parsers find the same parts in it: nothing surrounds the
// parts, and the boundary occurs only between them. mime/multipart is more lenient, and does not
// report offsets.
func splitForm(body []byte, boundary string) (parts []formPart, ok bool) {
	mark, crlf := []byte("--"+boundary), []byte("\r\n")
	if boundary == "" || !bytes.HasPrefix(body, mark) {
		return nil, false
	}
	for at := len(mark); len(parts) <= partsMax; {
		n := bytes.Index(body[at:], mark)
		if n < 0 {
			return parts, string(bytes.TrimRight(body[at:], "\r\n")) == "--"
		}
		head, content, _ := bytes.Cut(body[at:at+n], []byte("\r\n\r\n"))
		if !bytes.HasPrefix(head, crlf) || !bytes.HasSuffix(content, crlf) || len(head) > 8<<10 {
			break
		}
		p := formPart{from: at + n - len(content), to: at + n - len(crlf)}
		if !p.readHead(string(head[len(crlf):])) {
			break
		}
		parts, at = append(parts, p), at+n+len(mark)
	}
	return nil, false
}

func (p *formPart) readHead(head string) bool {
	for line := range strings.SplitSeq(head, "\r\n") {
		name, value, _ := strings.Cut(line, ":")
		kind, params, err := mime.ParseMediaType(value)
		ok := false
		lower := strings.ToLower(value)
		switch strings.ToLower(name) {
		case "content-disposition":
			ok = err == nil && p.name == "" && strings.Count(lower, "name*") == strings.Count(lower, "filename*")
			p.name, p.isFile = params["name"], params["filename"] != ""
		case "content-type":
			ok = !strings.HasPrefix(kind, "multipart/") && isUTF8(params["charset"])
		case "content-transfer-encoding":
			ok = kind == "binary" || kind == "8bit" || kind == "7bit"
		case "content-length":
			ok = true
		}
		if !ok || strings.ContainsAny(line, "\r\n") {
			return false
		}
	}
	return p.name != "" && !strings.ContainsAny(p.name, `%\=`)
}

// readBatch reads the JSON Lines in e.data[from:to].
func (c *Call) readBatch(e *editor, from, to int) *Refusal {
	from = to - len(bytes.TrimPrefix(e.data[from:to], []byte("\ufeff"))) // Azure's examples have a byte order mark
	for from < to {
		line, _, _ := bytes.Cut(e.data[from:to], []byte("\n"))
		if text := bytes.TrimSpace(line); bytes.IndexByte(text, '\r') >= 0 {
			return c.Refuse(http.StatusBadRequest, "the lines of a batch must end in LF or CRLF")
		} else if len(text) > 0 {
			if refusal := c.readJSON(e, from, from+len(line), field{}, inBatchLine); refusal != nil {
				return refusal
			}
		}
		from += len(line) + 1
	}
	return nil
}

// checkBatchURL accepts the routes that a team may POST to, and that have no ID in their path.
func (c *Call) checkBatchURL(path string) *Refusal {
	line := Call{Policy: &Policy{Isolate: true}, Keys: &Keys{}}
	_, refusal := line.ReadPath(http.MethodPost, path, func() []string { return nil })
	managesObject := line.route.action == manage && line.route.kind != kindVideo // creating a video is inference
	if refusal != nil || line.IsUpload() || managesObject {
		return c.Refuse(http.StatusForbidden, "a batch may only hold calls for inference, and %.200q is not one", path)
	}
	return nil
}
