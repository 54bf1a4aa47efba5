package objects

// scope says what a JSON object is. The elements of an array have the array's scope and field.
type scope uint8

const (
	inOther scope = iota
	inRequest
	inQuery
	inBatchLine
	inItem      // an item of a response's input or of a conversation
	inReference // stands for the object in its "id"
	inContent   // a block of a message, or a step of an interaction
	inCitation
	inTool
	inToolResult
	inResult      // a tool's result in an interaction: the client's own object, or an array of blocks
	inResultBlock // an element of that array
	inSearch      // the configuration of Vertex AI Search
	inOutput      // says how, and perhaps where, the provider writes its output
	inAgent       // the configuration of one of Gemini's agents
	inSandbox     // a part of the environment in which such an agent runs
	inSandboxEnv  // the client chooses the keys, and the values may name credentials
	inVariables   // the client chooses the keys, and the values may be files
	inUserData    // the provider resolves no IDs here, at any depth
)

// scopedField is fieldOf for the keys that have a meaning only in one scope, and for the scopes in
// which a client chooses keys. ok is false for all other keys.
func scopedField(in scope, key []byte) (_ field, _ scope, ok bool) {
	is := func(name string) bool { return string(key) == name }
	switch in {
	case inUserData, inResult:
		return field{}, inUserData, true
	case inVariables:
		return field{}, inOther, true
	case inContent:
		if is("result") {
			return field{}, inResult, true
		}
		return field{}, inUserData, is("input") || is("data") || is("trigger") || is("tabs") || is("statechanges")
	case inItem:
		if is("id") || is("approvalrequestid") {
			return field{required, kindItem}, inOther, true
		}
		return field{}, inUserData, is("action")
	case inTool:
		if is("type") {
			return field{role: toolType}, inOther, true
		}
		return field{}, inUserData, is("annotations") || is("functiondeclarations")
	case inToolResult:
		return field{}, inUserData, is("response") || is("outputs") || is("data")
	case inCitation: // the provider does not fetch what is cited
		return field{}, inOther, is("url")
	case inReference:
		return field{required, kindOther}, inOther, is("id")
	case inBatchLine:
		if is("url") {
			return field{role: batchURL}, inOther, true
		}
		return field{}, inRequest, is("body") || is("params")
	case inResultBlock, inSearch, inOutput, inAgent, inSandbox, inSandboxEnv:
		return googleField(in, key)
	}
	return field{}, inOther, false
}

// googleField is scopedField for the scopes that only Gemini and Vertex have.
func googleField(in scope, key []byte) (_ field, _ scope, ok bool) {
	switch in {
	case inResultBlock:
		if string(key) == "uri" {
			return field{link, kindFile}, inUserData, true
		}
		return field{}, inUserData, true
	case inSearch:
		return field{required, kindOther}, inOther, string(key) == "engine"
	case inOutput: // the other keys may be those of a schema
		switch string(key) {
		case "gcsuri", "storageuri":
			return field{fileLink, kindFile}, inUserData, true
		case "video":
			return field{}, inOutput, true
		}
		return field{}, inUserData, true
	case inAgent:
		switch string(key) {
		case "model":
			return field{required, kindModel}, inUserData, true
		case "sessionid":
			return field{role: sessionName}, inUserData, true
		}
		return field{}, inUserData, true
	case inSandboxEnv:
		return field{}, inSandbox, true
	case inSandbox:
		switch string(key) {
		case "id", "environmentid", "credential":
			return field{required, kindOther}, inOther, true
		case "source":
			return field{fileLink, kindFile}, inOther, true
		case "network", "allowlist", "sources":
			return field{}, inSandbox, true
		case "env":
			return field{}, inSandboxEnv, true
		case "transform":
			return field{}, inUserData, true
		}
	}
	return field{}, inOther, false
}
