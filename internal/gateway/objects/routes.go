package objects

import "strings"

// kind is the type of an object, as far as the gateway treats types differently.
type kind uint8

const (
	kindOther    kind = iota
	kindResponse      // also Gemini's interactions
	kindItem          // a part of a response or a conversation
	kindFile
	kindBatchInput  // a file with the requests of a batch
	kindBatchOutput // a file with the results or errors of a batch
	kindVideo
	kindSkill
	kindModel
	kindCache // Gemini's cached content
	kindAgent
	kindVoice
)

const cachePrefix = "cachedContents/"

// action is what a route does with stored objects.
type action uint8

const (
	unknown    action = iota
	infer             // stores nothing
	chat              // inference that stores something only if the request asks for it
	respond           // inference that is stored unless the request declines
	interact          // like respond, but the IDs of items are only labels
	session           // inference over a WebSocket
	search            // inference that keeps its results under an ID that the client chooses
	manage            // creates, reads, changes or deletes an object, and responds with JSON
	upload            // like manage, with a form that names no objects and may be very large
	download          // responds with content that a client or a model wrote
	results           // responds with the results of a batch
	listAll           // lists the objects of the whole account
	listModels        // lists public models among the account's fine-tuned ones
)

// route is one method of one path.
type route struct {
	action action
	kind   kind // of the object in the response
}

// routeNode is a path segment in the tree of routes.
type routeNode struct {
	methods  map[string]route
	literals map[string]*routeNode
	variable *routeNode
	field    field // what a variable segment holds
}

// routes lists what a team may call. Paths lack their root, such as /v1; see rootLength. A custom
// method of Google's, as in models/gemini:generateContent, counts as a segment.
var routes = func() *routeNode {
	t := new(routeNode)

	// OpenAI, Azure and compatible servers.
	t.add("POST", infer, kindOther, `completions embeddings moderations decisions rerank fim/completions
		audio/speech audio/transcriptions audio/translations images/generations images/edits images/variations
		responses/input_tokens`)
	t.add("POST", search, kindOther, "alpha/search") // Codex CLI's web search
	t.add("GET", session, kindOther, "realtime realtime/translations")
	t.add("GET", listModels, kindModel, "models")
	t.add("GET", infer, kindModel, "models/{model}")
	t.add("DELETE", manage, kindModel, "models/{model}")
	t.add("POST", chat, kindOther, "chat/completions")
	t.add("GET POST DELETE", manage, kindOther, "chat/completions/{id} conversations/{id} vector_stores/{id}")
	t.add("POST", respond, kindResponse, "responses responses/compact")
	t.add("GET DELETE", manage, kindResponse, "responses/{id}")
	t.add("POST", manage, kindResponse, "responses/{id}/cancel")
	t.add("GET", manage, kindItem, "responses/{id}/input_items")
	t.add("GET POST", manage, kindItem, "conversations/{id}/items")
	t.add("GET DELETE", manage, kindItem, "conversations/{id}/items/{id}")
	t.add("POST", upload, kindFile, "files")
	t.add("POST", upload, kindOther, "uploads/{id}/parts")
	t.add("GET DELETE", manage, kindFile, "files/{id} containers/{id}/files/{id}")
	t.add("GET POST", manage, kindFile, "vector_stores/{id}/files containers/{id}/files")
	t.add("GET POST DELETE", manage, kindFile, "vector_stores/{id}/files/{id}")
	t.add("GET", manage, kindFile, "vector_stores/{id}/file_batches/{id}/files")
	t.add("POST", manage, kindOther, `conversations containers uploads uploads/{id}/complete uploads/{id}/cancel videos/characters
		vector_stores vector_stores/{id}/search vector_stores/{id}/file_batches vector_stores/{id}/file_batches/{id}/cancel`)
	t.add("GET", manage, kindOther, `vector_stores/{id}/file_batches/{id} videos/characters/{id}
		fine_tuning/jobs/{id}/events fine_tuning/jobs/{id}/checkpoints`)
	t.add("GET DELETE", manage, kindOther, "containers/{id}")
	t.add("POST", manage, kindOther, "batches batches/{id}/cancel")
	t.add("GET", manage, kindOther, "batches/{id}")
	t.add("POST", manage, kindVideo, "videos videos/edits videos/extensions videos/{id}/remix")
	t.add("GET DELETE", manage, kindVideo, "videos/{id}")
	t.add("POST", manage, kindOther, "fine_tuning/jobs fine_tuning/jobs/{id}/cancel fine_tuning/jobs/{id}/pause fine_tuning/jobs/{id}/resume")
	t.add("GET", manage, kindOther, "fine_tuning/jobs/{id}")
	t.add("POST", upload, kindSkill, "skills")
	t.add("GET POST DELETE", manage, kindSkill, "skills/{id}")
	t.add("GET POST", manage, kindOther, "skills/{id}/versions")
	t.add("GET DELETE", manage, kindOther, "skills/{id}/versions/{name}")
	t.add("GET", download, kindFile, "files/{id}/content")
	t.add("GET", download, kindOther, `containers/{id}/files/{id}/content vector_stores/{id}/files/{id}/content
		videos/{id}/content skills/{id}/content skills/{id}/versions/{name}/content chat/completions/{id}/messages`)
	t.add("GET", listAll, kindOther, "files batches chat/completions vector_stores containers videos skills fine_tuning/jobs")

	// Anthropic. Its files, skills and models have the same paths as OpenAI's.
	t.add("POST", chat, kindOther, "messages")
	t.add("POST", infer, kindOther, "messages/count_tokens complete")
	t.add("POST", manage, kindOther, "messages/batches messages/batches/{id}/cancel")
	t.add("GET DELETE", manage, kindOther, "messages/batches/{id}")
	t.add("GET", results, kindOther, "messages/batches/{id}/results")
	t.add("GET", listAll, kindOther, "messages/batches")

	// Gemini and Vertex.
	for method := range strings.FieldsSeq(`generateContent streamGenerateContent countTokens computeTokens
		embedContent batchEmbedContents predict rawPredict streamRawPredict`) {
		t.add("POST", infer, kindOther, "models/{model}/:"+method+" publishers/{name}/models/{model}/:"+method)
	}
	t.add("POST", infer, kindOther, "endpoints/openapi/chat/completions")
	t.add("POST", interact, kindResponse, "interactions")
	t.add("GET DELETE", manage, kindResponse, "interactions/{id}")
	t.add("POST", manage, kindResponse, "interactions/{id}/cancel")
	t.add("POST", manage, kindCache, "cachedContents")
	t.add("GET PATCH DELETE", manage, kindCache, "cachedContents/{cache}")
	t.add("GET", listAll, kindCache, "cachedContents")
	t.add("GET", session, kindOther, `ws/google.ai.generativelanguage.v1beta.GenerativeService.BidiGenerateContent
		ws/google.ai.generativelanguage.v1.GenerativeService.BidiGenerateContent
		ws/google.ai.generativelanguage.v1alpha.GenerativeService.BidiGenerateContent
		ws/google.cloud.aiplatform.v1.LlmBidiService/BidiGenerateContent
		ws/google.cloud.aiplatform.v1beta1.LlmBidiService/BidiGenerateContent`)

	// Bedrock, Cohere, Ollama and llama.cpp.
	t.add("POST", infer, kindOther, `model/{name}/converse model/{name}/converse-stream model/{name}/invoke
		model/{name}/invoke-with-response-stream model/{name}/count-tokens
		chat generate embed tokenize detokenize
		api/chat api/generate api/embed api/embeddings api/show
		completion embedding infill reranking apply-template`)
	t.add("GET", infer, kindOther, "api/tags api/version health")
	return t
}()

var pathVariables = map[string]field{
	"{id}": {required, kindOther}, "{cache}": {required, kindCache}, "{model}": {required, kindModel}, "{name}": {optional, kindOther},
}

func (t *routeNode) add(methods string, a action, kind kind, paths string) {
	for path := range strings.FieldsSeq(paths) {
		n := t
		for segment := range strings.SplitSeq(path, "/") {
			n = n.child(segment)
		}
		if n.methods == nil {
			n.methods = map[string]route{}
		}
		for method := range strings.FieldsSeq(methods) {
			n.methods[method] = route{a, kind}
		}
	}
}

// child returns the node for a segment, which it creates if necessary.
func (t *routeNode) child(segment string) *routeNode {
	if f, ok := pathVariables[segment]; ok {
		if t.variable == nil {
			t.variable = &routeNode{field: f}
		}
		return t.variable
	}
	if t.literals == nil {
		t.literals = map[string]*routeNode{}
	}
	if t.literals[segment] == nil {
		t.literals[segment] = new(routeNode)
	}
	return t.literals[segment]
}
