package cost

import (
	"bytes"

	"github.com/subak-io/subak/internal/base/jsonscan"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// Prompt finds the bytes of a request to a language model that say nothing about its tokens.
// A photo takes megabytes, but costs about as much as a few pages of text. The zero value is
// ready to use.
type Prompt struct {
	scan   jsonscan.Scanner
	upload bool
	opaque int64
}

// Write reads a piece of the request's body.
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
func (p *Prompt) OpaqueBytes() int64 { return p.opaque }
