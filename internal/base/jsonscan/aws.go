package jsonscan

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
)

// frames passes the payloads of an AWS event stream to a scanner. A frame is its own length,
// the length of its headers, a checksum, the headers, the payload and another checksum. The
// client verifies the checksums.
type frames struct {
	to    *Scanner
	frame []byte // the current frame, truncated to frameMax bytes
	read  int64
}

const (
	preludeBytes, checksumBytes = 12, 4
	frameMax                    = 64 << 10 // larger frames are skipped
)

func (f *frames) Write(p []byte) {
	for len(p) > 0 {
		n := int(min(int64(len(p)), f.size()-f.read))
		f.frame = append(f.frame, p[:min(n, frameMax-len(f.frame))]...)
		f.read = f.read + int64(n)
		p = p[n:]
		if f.read == f.size() {
			f.scanPayload()
			f.frame, f.read = f.frame[:0], 0
		}
	}
}

// size returns the frame's total length, or the prelude's length until the prelude has been read.
func (f *frames) size() int64 {
	if f.read < preludeBytes {
		return preludeBytes
	}
	return max(preludeBytes, int64(binary.BigEndian.Uint32(f.frame)))
}

func (f *frames) scanPayload() {
	from, to := preludeBytes+int64(binary.BigEndian.Uint32(f.frame[4:])), f.read-checksumBytes
	if f.read > frameMax || from > to {
		return
	}
	payload := f.frame[from:to]
	var chunk struct{ Bytes []byte } // InvokeModel wraps the model's own event in base64
	if json.Unmarshal(payload, &chunk) == nil && chunk.Bytes != nil {
		payload = chunk.Bytes
	} else if bytes.Contains(f.frame[preludeBytes:from], []byte(":exception-type")) {
		payload = []byte(`{"error":"exception"}`) // the form in which other streams report errors
	}
	f.to.Write(payload)
	f.to.Reset()
}
