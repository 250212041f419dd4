// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"net/http"
	"strconv"
	"strings"
)

// protocol is the form in which a service of AWS answers.
type protocol uint8

const (
	restJSON protocol = iota // Batch
	awsJSON                  // CloudWatch Logs, ECS
	awsQuery                 // STS, IAM
	ec2Query
	restXML // S3
)

// protocolOf returns the protocol that the sender of a request expects. service is empty if it is not known.
func protocolOf(r *http.Request, service string) protocol {
	switch {
	case service == "batch":
		return restJSON
	case service == "s3":
		return restXML
	case service == "ec2":
		return ec2Query
	case service == "logs", r.Header.Get("X-Amz-Target") != "":
		return awsJSON
	case service == "sts", !strings.HasPrefix(r.URL.Path, "/v1/") && strings.HasPrefix(r.Header.Get("Content-Type"), "application/x-www-form-urlencoded"):
		return awsQuery
	}
	return restJSON
}

func (p protocol) write(w http.ResponseWriter, status int, body []byte) {
	contentType := "text/xml"
	switch p {
	case restJSON:
		contentType = "application/json"
	case awsJSON:
		contentType = "application/x-amz-json-1.1"
	default:
	}
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(status)
	_, _ = w.Write(body) // fails only if the client is gone
}

// What CloudWatch Logs and STS call the errors of AWS Batch.
var (
	jsonCodes  = map[string]string{"ClientException": "InvalidParameterException", "ServerException": "ServiceUnavailableException"}
	queryCodes = map[string]string{
		"ClientException": "ValidationError", "ServerException": "InternalFailure", "AccessDeniedException": "AccessDenied",
		codeMissingToken: "MissingAuthenticationToken", codeIncompleteSignature: "IncompleteSignature",
		codeInvalidSignature: "SignatureDoesNotMatch", codeUnrecognizedClient: "InvalidClientTokenId",
	}
)

// writeError answers in the form that SDKs turn into a typed exception.
func (p protocol) writeError(w http.ResponseWriter, requestID string, e *Error) {
	status, code, message := e.Status, e.Code, e.Message
	var body []byte
	switch p {
	case restJSON, awsJSON:
		if p == awsJSON {
			code = cmp.Or(jsonCodes[code], code)
			if status == http.StatusForbidden {
				status = http.StatusBadRequest
			}
		} else if code == "ClientException" {
			message = "Error executing request, Exception : " + message + ", RequestId: " + requestID
		}
		w.Header()["x-amzn-ErrorType"] = []string{code}
		body, _ = json.Marshal(map[string]string{"__type": code, "message": message}) // strings always encode
	case awsQuery:
		fault := "Sender"
		if status >= http.StatusInternalServerError {
			fault = "Receiver"
		}
		body = xmlf(`<ErrorResponse><Error><Type>%s</Type><Code>%s</Code><Message>%s</Message></Error><RequestId>%s</RequestId></ErrorResponse>`,
			fault, cmp.Or(queryCodes[code], code), message, requestID)
	case ec2Query:
		body = xmlf(`<Response><Errors><Error><Code>%s</Code><Message>%s</Message></Error></Errors><RequestID>%s</RequestID></Response>`, code, message, requestID)
	case restXML:
		body = xmlf(`<Error><Code>%s</Code><Message>%s</Message><RequestId>%s</RequestId></Error>`, code, message, requestID)
	}
	p.write(w, status, body)
}

// xmlf fills escaped texts into a document.
func xmlf(format string, texts ...string) []byte {
	args := make([]any, len(texts))
	for i, text := range texts {
		var b strings.Builder
		_ = xml.EscapeText(&b, []byte(text)) // a Builder does not fail
		args[i] = b.String()
	}
	return fmt.Appendf([]byte(xml.Header), format, args...)
}
