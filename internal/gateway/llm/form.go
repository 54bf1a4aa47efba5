package llm

import (
	"bytes"
	"errors"
	"io"
	"mime/multipart"
	"strings"
)

// partsMax limits the parts of a multipart form. An image edit request has about twenty.
const partsMax = 256

var errForm = errors.New("the form is damaged, has more than 256 parts, or does not name one model clearly")

// readForm parses a multipart upload, such as audio to transcribe or images to edit.
func readForm(req *Request, boundary string, body []byte) error {
	mark := []byte("--" + boundary)
	// Reject a preamble before the first boundary: a server that ignores Content-Type could parse
	// it as JSON.
	if !bytes.HasPrefix(body, mark) {
		return errForm
	}
	form := multipart.NewReader(bytes.NewReader(body), boundary)
	for parts := range partsMax + 1 {
		part, err := form.NextRawPart()
		// Accept the form only if every occurrence of the boundary string was parsed as a boundary.
		// Otherwise another parser could find different parts.
		if errors.Is(err, io.EOF) && bytes.Count(body, mark) == parts+1 {
			return nil
		}
		if err != nil || len(part.Header["Content-Disposition"]) != 1 || !readFormPart(req, part) {
			break
		}
	}
	return errForm
}

func readFormPart(req *Request, part *multipart.Part) (ok bool) {
	name, disposition := part.FormName(), strings.ToLower(part.Header.Get("Content-Disposition"))
	if name == "" || strings.Count(disposition, "name*") > strings.Count(disposition, "filename*") {
		return false
	}
	if strings.EqualFold(name, "model") {
		value, err := io.ReadAll(io.LimitReader(part, modelMax+1))
		ok = err == nil && name == "model" && req.Model == "" && len(value) > 0 && part.FileName() == "" && part.Header["Content-Transfer-Encoding"] == nil
		req.Model = string(value)
		return ok
	}
	head, headErr := io.ReadAll(io.LimitReader(part, optionMax))
	size, err := io.Copy(io.Discard, part)
	size += int64(len(head))
	if part.FileName() == "" {
		req.Prompt += TokensOf(size)
		if f := mediaFieldOf(atTop, name); f != fText { // head is only the start of a text
			req.setOption(f, string(head))
		}
	} else {
		req.Prompt += mediaTokens(size, strings.HasPrefix(name, "image") || name == "mask")
		req.Media.UploadSeconds += audioSeconds(head, size)
	}
	return headErr == nil && err == nil
}
