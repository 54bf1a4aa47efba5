package objects

import (
	"bytes"
	"strings"
)

// A field's meaning depends only on its name and on the names around it, never on a sibling such as
// "type". So every copy of a duplicate key is checked, whichever the provider uses.

// role says what the strings in a field are.
type role uint8

const (
	plain    role = iota
	toolType      // the type of a tool; the provider's own tools may create a container
	storeFlag
	optional // may be an ID, if it has a tag or the form of one; this is the role of any unknown field
	required // the ID of an object
	link     // a URL, which may lead to the account's storage
	fileLink // like link, but anything other than a public URL is an ID
	batchURL // the route of a request in a batch
	// sessionName is chosen by the client, and the provider keeps state under it.
	sessionName
)

type field struct {
	role role
	kind kind
}

// fold appends a name in lower case and without separators, because some servers ignore case, and
// Google accepts both file_uri and fileUri.
func fold(to, name []byte) []byte {
	for _, c := range name {
		if c >= 0x80 { // the Kelvin sign and the long s fold to ASCII
			name = bytes.ToLower(bytes.ToUpper(name))
			break
		}
	}
	for _, c := range name {
		if c == 0 { // where a parser in C would end the name
			break
		}
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		if c != '_' && c != '-' && c > ' ' {
			to = append(to, c)
		}
	}
	return to
}

// fieldOfName is fieldOf for a name in a query or a form, such as video[id].
func (c *Call) fieldOfName(in scope, name string) (f field, _ scope) {
	for part := range strings.FieldsFuncSeq(name, func(r rune) bool { return r == '[' || r == ']' || r == '.' }) {
		if strings.Trim(part, "0123456789") != "" || in == inVariables || in == inSandboxEnv {
			f, in = c.fieldOf(in, fold(nil, []byte(part)))
		}
	}
	return f, in
}

// fieldOf returns the meaning of the strings, and of the objects, under a folded key.
func (c *Call) fieldOf(in scope, key []byte) (field, scope) {
	if f, inner, ok := scopedField(in, key); ok {
		return f, inner
	}
	is := func(name string) bool { return string(key) == name }
	switch {
	case in == inQuery && isPageCursor(key):
		if c.route.action == manage {
			return field{required, kindItem}, inOther
		}
		return field{optional, kindOther}, inOther
	case in == inQuery && is("callid"): // joins a realtime call in progress
		return field{required, kindOther}, inOther
	case c.route.action == session && (is("responseid") || is("previousitemid")): // valid only within the session
		return field{}, inOther
	case (in == inRequest || in == inQuery) && c.Known():
		return c.topField(key)
	}
	return anyField(key)
}

// isPageCursor reports whether a folded key of a query names the object at which a page of a list
// begins or ends.
func isPageCursor(key []byte) bool {
	switch string(key) {
	case "after", "before", "afterid", "beforeid":
		return true
	}
	return false
}

// topField is fieldOf for the top level of a request. It also notes what the request asks to store.
func (c *Call) topField(key []byte) (field, scope) {
	switch string(key) {
	case "input", "items":
		if c.route.action == interact {
			return field{}, inContent
		}
		return field{}, inItem
	case "requests":
		return field{}, inBatchLine
	case "store":
		return field{role: storeFlag}, inOther
	case "audio", "container", "thread", "diagnostics":
		c.stores = true
	case "video":
		return field{required, kindOther}, inReference
	case "environment", "environmentid":
		return field{required, kindOther}, inSandbox
	case "agent":
		if c.route.action == interact {
			return field{required, kindAgent}, inReference
		}
	case "agentconfig":
		return field{}, inAgent
	case "userprofileid":
		return field{required, kindOther}, inOther
	case "parameters":
		return field{}, inOutput
	case "id", "requestid": // some servers let the client choose the ID of the new object
		switch c.route.action {
		case infer, chat:
			c.choosesID = true
		case search:
			return field{role: sessionName}, inOther
		default:
			return field{required, kindOther}, inOther
		}
	case "name":
		if c.route.kind == kindCache {
			return field{required, kindCache}, inOther
		}
	}
	return anyField(key)
}

// anyField is fieldOf for the keys that mean the same at any depth.
func anyField(key []byte) (field, scope) {
	switch string(key) {
	case "role", "type", "text", "name", "customid", "userid", "callid", "toolcallid", "tooluseid", "videoid", "streamid", "continuationid",
		"user", "safetyidentifier", "promptcachekey", "system", "description", "title", "filename", "path", "query", "queries", "stop", "stopsequences",
		"input", "output", "data", "value", "thinking", "signature", "encryptedcontent":
		return field{}, inOther
	case "labels", "attributes", "filters", "headers", "env", "configs", "customconfig", "customconfigs", "error", "documents",
		"arguments", "args", "parsed", "parsedarguments", "parsedoutput", "json", "inputexamples", "chattemplatekwargs",
		"parameters", "parameterdefinitions", "schema", "inputschema", "outputschema", "jsonschema", "parametersjsonschema",
		"responseschema", "responsejsonschema", "format", "guidedjson", "structuredoutputs", "properties":
		return field{}, inUserData
	case "responseformat":
		return field{}, inOutput
	case "content", "tooluse", "instructions":
		return field{}, inContent
	case "citations", "annotations":
		return field{}, inCitation
	case "vertexaisearch", "vertexaisearchconfig":
		return field{}, inSearch
	case "tools":
		return field{}, inTool
	case "functionresponse", "functionresponses", "toolresponse", "toolresults", "document":
		return field{}, inToolResult
	case "variables":
		return field{}, inVariables
	case "prompt", "audio", "characters":
		return field{}, inReference
	case "voice":
		return field{required, kindVoice}, inReference
	case "conversation", "container":
		return field{required, kindOther}, inReference
	case "model", "models":
		return field{required, kindModel}, inOther
	case "inputfileid":
		return field{required, kindBatchInput}, inOther
	case "trainingfile", "validationfile":
		return field{required, kindFile}, inOther
	case "cachedcontent":
		return field{required, kindCache}, inOther
	case "partids", "tunnelid", "inputblob", "filesearchstorenames", "ragcorpus", "ragcorpora", "datastore", "datastores",
		"apikeysecret", "apikeysecretversion", "credentialsecret", "serviceaccount":
		return field{required, kindOther}, inOther
	case "fileuri", "gcsuri":
		return field{fileLink, kindFile}, inOther
	case "uri", "url", "imageurl", "fileurl":
		return field{link, kindFile}, inOther
	case "version", "defaultversion":
		return field{optional, kindOther}, inOther
	}
	if bytes.HasSuffix(key, []byte("metadata")) {
		return field{}, inUserData
	}
	return fieldBySuffix(key), inOther
}

// fieldBySuffix also covers fields that providers may add, such as mask_file_id.
func fieldBySuffix(key []byte) field {
	noun, isID := bytes.CutSuffix(bytes.TrimSuffix(key, []byte("s")), []byte("id"))
	ends := func(word string) bool { return bytes.HasSuffix(noun, []byte(word)) }
	switch {
	case !isID:
	case ends("file") && !ends("profile"):
		return field{required, kindFile}
	case ends("skill"):
		return field{required, kindSkill}
	case bytes.HasPrefix(noun, []byte("previous")): // continues from something that the provider has stored
		return field{required, kindOther}
	case ends("response"), ends("interaction"), ends("vectorstore"), ends("container"), ends("conversation"), ends("batch"), ends("upload"), ends("video"), ends("library"):
		return field{required, kindOther}
	}
	return field{optional, kindOther}
}
