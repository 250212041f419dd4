// SPDX-License-Identifier: Apache-2.0

package ec2test

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
)

// answer is the content of a response, or else an error code.
type answer struct{ content, code string }

func refuse(code string) answer { return answer{code: code} }

func (a answer) encode(action string, isJSON bool) (status int, body string) {
	const header = `<?xml version="1.0" encoding="UTF-8"?>` + "\n"
	switch {
	case isJSON && a.code == "":
		return http.StatusOK, a.content
	case isJSON:
		codes := map[string]string{"RequestLimitExceeded": "ThrottlingException", "UnauthorizedOperation": "AccessDeniedException"}
		return http.StatusBadRequest, fmt.Sprintf(`{"__type": %q, "Message": "Refused by the double."}`, cmp.Or(codes[a.code], a.code))
	case a.code == "":
		return http.StatusOK, fmt.Sprintf(header+`<%[1]sResponse xmlns="http://ec2.amazonaws.com/doc/2016-11-15/"><requestId>1</requestId>%s</%[1]sResponse>`, action, a.content)
	}
	status = map[string]int{"AuthFailure": 401, "UnauthorizedOperation": 403, "DryRunOperation": 412, "RequestLimitExceeded": 503}[a.code]
	detail := element("Errors>Error", element("Code", a.code), element("Message", "Refused by the double."))
	return cmp.Or(status, http.StatusBadRequest), header + element("Response", detail, element("RequestID", "1"))
}

func isSigned(r *http.Request, service string, body []byte) bool {
	again := r.Clone(r.Context())
	again.Header.Del("Accept-Encoding") // added by the transport
	at, _ := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
	digest := sha256.Sum256(body)
	key := aws.Credentials{AccessKeyID: AccessKey, SecretAccessKey: SecretKey}
	err := v4.NewSigner().SignHTTP(r.Context(), key, again, hex.EncodeToString(digest[:]), service, Region, at)
	return err == nil && again.Header.Get("Authorization") == r.Header.Get("Authorization")
}

// element wraps XML in the elements of a path such as "a>b".
func element(names string, content ...string) string {
	text := strings.Join(content, "")
	for _, name := range slices.Backward(strings.Split(names, ">")) {
		text = "<" + name + ">" + text + "</" + name + ">"
	}
	return text
}

func cutPage(items []string, token string, size int) (page []string, next string) {
	from, _ := strconv.Atoi(token)
	page = items[min(from, len(items)):]
	if len(page) > size {
		return page[:size], strconv.Itoa(from + size)
	}
	return page, ""
}

func answerPage(c *Cloud, form url.Values, list string, items []string) answer {
	page, next := cutPage(items, form.Get("NextToken"), c.PageSize)
	return answer{content: element(list, page...) + element("nextToken", next)}
}

// listOf returns the values of the keys that format gives for 1, 2 and so on.
func listOf(form url.Values, format string) (values []string) {
	for i := 1; form.Has(fmt.Sprintf(format, i)); i++ {
		values = append(values, form.Get(fmt.Sprintf(format, i)))
	}
	return values
}

// passesFilters takes the attributes by the names of their filters, less "tag:".
func passesFilters(form url.Values, attributes map[string]string) bool {
	for i, name := range listOf(form, "Filter.%d.Name") {
		value, has := attributes[strings.TrimPrefix(name, "tag:")]
		matches := func(pattern string) bool { ok, _ := path.Match(pattern, value); return ok }
		if !has || !slices.ContainsFunc(listOf(form, fmt.Sprintf("Filter.%d.Value.%%d", i+1)), matches) {
			return false
		}
	}
	return true
}
