package llm

import "bytes"

const (
	// LettersPerToken is how much text a token stands for; see jsonscan.Weight.
	LettersPerToken = 4
	// imageTokens is about the most that providers count for a picture, which they scale down.
	imageTokens = 1500
	// mediaBytesPerToken is a rough rate for sound and documents, whose tokens follow their
	// seconds and pages. The answer corrects it.
	mediaBytesPerToken = 1000
	// minMediaBytes is the size from which a string is looked at for being media.
	minMediaBytes = 256
)

// TokensOf converts the weight of a text, rounding up.
func TokensOf(weight int64) int64 { return (weight + LettersPerToken - 1) / LettersPerToken }

func mediaTokens(size int64, isImage bool) int64 {
	if isImage {
		return min(TokensOf(size), imageTokens)
	}
	return min(TokensOf(size), imageTokens+size/mediaBytesPerToken)
}

// Opaque reports whether a string of a request is not text, by its key and its first bytes, and
// if so how many tokens it stands for.
func Opaque(key, head []byte, size int64) (tokens int64, is bool) {
	if size < minMediaBytes {
		return 0, false
	}
	switch string(key) {
	case "url", "image_url", "file_data", "data", "bytes", "image", "images", "inputImage", "image_base64", "bytesBase64Encoded", "audio", "audio_url", "input_audio",
		"signature", "thoughtSignature", "thought_signature", "encrypted_content":
	default:
		return 0, false
	}
	head = head[:min(len(head), 100)]
	if !bytes.HasPrefix(head, []byte("data:")) && bytes.ContainsAny(head, " ,.:{") {
		return 0, false // a document in plain text
	}
	for _, start := range [...]string{"data:image", "/9j/", `\/9j`, "iVBOR", "R0lGO"} { // JPEG, PNG and GIF in base64
		if bytes.HasPrefix(head, []byte(start)) {
			return mediaTokens(size, true), true
		}
	}
	isWebP := len(head) > 16 && string(head[:5]) == "UklGR" && string(head[12:16]) == "RUJQ" // WAV begins alike
	return mediaTokens(size, isWebP), true
}
