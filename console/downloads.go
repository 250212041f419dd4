// SPDX-License-Identifier: Apache-2.0

package console

import (
	"bufio"
	"cmp"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"os"
	"path"
	"strings"
	"sync"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type fileLink struct {
	*volleyv1.OutputFile
	Address      string
	HasThumbnail bool
}

// imageTypeOf returns the media type of an image that cannot hold a script, as SVG can; or "".
func imageTypeOf(name string) string {
	switch extension := strings.ToLower(path.Ext(name)); extension {
	case ".jpg":
		return "image/jpeg"
	case ".jpeg", ".png", ".gif", ".webp", ".bmp":
		return "image/" + extension[1:]
	}
	return ""
}

// setFileHeaders lets the browser show images, and save all else.
func setFileHeaders(w http.ResponseWriter, name string) {
	disposition := "attachment"
	if imageTypeOf(name) != "" {
		disposition = "inline"
	}
	w.Header().Set("Content-Type", cmp.Or(imageTypeOf(name), "application/octet-stream"))
	w.Header().Set("Content-Disposition", mime.FormatMediaType(disposition, map[string]string{"filename": path.Base(name)}))
}

func linkOutputs(job *volleyv1.Job, files []*volleyv1.OutputFile) (links []fileLink) {
	for _, f := range files {
		address := fmt.Sprintf("jobs/%s/outputs/%x?name=%s", job.GetId(), f.GetDigest(), url.QueryEscape(f.GetName()))
		links = append(links, fileLink{f, address, hasThumbnail(f.GetName(), f.GetSize())})
	}
	return links
}

func writeOutput(w http.ResponseWriter, r *request) error {
	digest, err := hex.DecodeString(r.PathValue("digest"))
	if err != nil {
		return r.notFound("The job has no such file.")
	}
	content, sink := io.Pipe()
	var reading sync.WaitGroup
	defer reading.Wait()
	defer func() { _ = content.Close() }()
	reading.Go(func() { sink.CloseWithError(r.client.ReadOutput(r.Context(), r.PathValue("job"), digest, sink)) })
	return writeFile(w, r, r.Query("name"), content)
}

// writeFile answers with a file, or with its thumbnail if the address asks for that.
func writeFile(w http.ResponseWriter, r *request, name string, content io.Reader) error {
	setFileHeaders(w, name)
	if r.Query("thumbnail") != "" {
		return writeThumbnail(w, r, content)
	}
	_, err := io.Copy(w, content)
	return err
}

func writeLog(w http.ResponseWriter, r *request) error {
	p, err := findTask(r)
	if err != nil {
		return err
	}
	stream := r.PathValue("stream")
	setFileHeaders(w, fmt.Sprintf("%s-%d.%s.txt", p.Job.GetId(), p.Task.GetIndex(), stream))
	for m, err := range r.session.Logs(r.Context(), p.Ref, &volleyv1.ReadLogsRequest{Attempt: p.Attempt.GetAttempt(), Streams: []volleyv1.LogStream{logStreamOf(stream)}}) {
		if err == nil {
			_, err = w.Write(m.GetData())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

var recordKey = sync.OnceValue(rand.Text)

// signRecord proves that the API has listed a file as a record of a job. To ask it again for each image would
// pass over all rows of the job.
func signRecord(job, file string) string {
	mac := hmac.New(sha256.New, []byte(recordKey()))
	fmt.Fprintf(mac, "%q%q", job, file)
	return hex.EncodeToString(mac.Sum(nil))
}

func statLocalImage(file string) (_ os.FileInfo, isImage bool) {
	if imageTypeOf(file) == "" || !path.IsAbs(file) {
		return nil, false
	}
	info, err := os.Stat(file)
	return info, err == nil && info.Mode().IsRegular()
}

// linkRecordImage links to a record of a map over files, if that is an image on this machine.
func linkRecordImage(job *volleyv1.Job, record *volleyv1.Child) *fileLink {
	var fields struct {
		Path string `json:"path"`
	}
	_ = json.Unmarshal([]byte(record.GetParams()), &fields) // anything else has no path
	info, isImage := statLocalImage(fields.Path)
	if !isImage {
		return nil
	}
	address := fmt.Sprintf("jobs/%s/records/%s?path=%s&version=%x", job.GetId(), signRecord(job.GetId(), fields.Path), url.QueryEscape(fields.Path), info.ModTime().UnixNano())
	return &fileLink{&volleyv1.OutputFile{Name: info.Name()}, address, hasThumbnail(info.Name(), info.Size())}
}

func writeRecordImage(w http.ResponseWriter, r *request) error {
	const sniffedBytes = 512
	file, missing := r.Query("path"), r.notFound("The job has no such file.")
	if !hmac.Equal([]byte(r.PathValue("signature")), []byte(signRecord(r.PathValue("job"), file))) {
		return missing
	}
	if _, isImage := statLocalImage(file); !isImage {
		return missing
	}
	f, err := os.Open(file)
	if err != nil {
		return missing
	}
	defer f.Close()
	content := bufio.NewReader(f)
	// The record may have become a link to something else.
	if start, _ := content.Peek(sniffedBytes); !strings.HasPrefix(http.DetectContentType(start), "image/") {
		return missing
	}
	return writeFile(w, r, file, content)
}
