package cost

// Prompt finds the bytes of a request to a language model that say nothing about its tokens.
// A photo takes megabytes, but costs about as much as a few pages of text. The zero value is
// ready to use.
type Prompt struct {
	scan   scanner
	upload bool
	opaque int64
}

// imageBytes is the most text that one image stands for.
const imageBytes = 6000

// Write reads a piece of the request's body.
func (p *Prompt) Write(piece []byte) {
	if p.scan.found == nil && len(piece) > 0 {
		p.upload = piece[0] == '-' // a multipart form
		p.scan.found = func(path, head []byte, size int64) {
			if size > imageBytes && isImage(path, head) {
				p.opaque += size - imageBytes
			}
		}
	}
	if p.upload {
		p.opaque += int64(len(piece))
	} else {
		p.scan.write(piece)
	}
}

// OpaqueBytes returns the value for [Ending.OpaqueBytes].
func (p *Prompt) OpaqueBytes() int64 { return p.opaque }
