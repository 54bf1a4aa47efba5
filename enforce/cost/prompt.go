package cost

import (
	"bytes"

	"github.com/subak-io/subak/internal/base/jsonscan"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// Prompt counts the bytes of a language model request that should be excluded when tokens are
// estimated from its size. For example, a photo takes megabytes, but costs about as much as a few
// pages of text, and a JSON escape takes six bytes for one letter. The zero value is ready to use.
type Prompt struct {
	scan   jsonscan.Scanner
	upload bool
	opaque int64
}

// Write reads a chunk of the request body.
func (p *Prompt) Write(piece []byte) {
	if p.scan.Found == nil && len(piece) > 0 {
		p.upload = piece[0] == '-' // a multipart form
		p.scan.Found = func(path, head []byte, size int64) {
			if tokens, is := llm.Opaque(path[bytes.LastIndexByte(path, '.')+1:], head, size); is {
				p.opaque += max(size-tokens*llm.LettersPerToken, 0)
			}
		}
	}
	if p.upload {
		p.opaque += int64(len(piece))
	} else {
		p.scan.Write(piece)
	}
}

// OpaqueBytes returns the value for [Ending.OpaqueBytes].
func (p *Prompt) OpaqueBytes() int64 { return p.opaque + p.scan.EscapeBytes }
