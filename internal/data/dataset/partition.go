// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"bytes"
	"iter"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/sharding"
)

const (
	// nullPartition is the value of the directory of the rows that have none. It and the percent-encoding of
	// names are the defaults of HivePartitioning in pyarrow 9, with which pandas reads and writes:
	// https://arrow.apache.org/docs/9.0/python/generated/pyarrow.dataset.HivePartitioning.html.
	nullPartition = "__HIVE_DEFAULT_PARTITION__"
	// maxPartitions bounds the keys in the directories of a table.
	maxPartitions = 64
)

// partition is a column whose values are in the names of directories, such as year=2024.
type partition struct {
	key string
	// kind is Number if values that are plain integers are numbers. Each is typed by itself: the kind is part
	// of a record's identity, which another directory must not change.
	kind table.Kind
}

// partitionList has the partitions of a table, in the order of the directories of its first file.
type partitionList []partition

// partitionsOf yields the keys and values in the directories of a file.
func partitionsOf(name string) iter.Seq2[string, string] {
	return func(yield func(key, value string) bool) {
		for dir := range strings.SplitSeq(path.Dir(name), "/") {
			if key, value, ok := strings.Cut(dir, "="); ok && key != "" && !yield(unescapePartition(key), unescapePartition(value)) {
				return
			}
		}
	}
}

// unescapePartition decodes %2F and the like. What is not encoded that way, such as 100%, stays.
func unescapePartition(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		return plain
	}
	return text
}

// findPartitions returns the partitions of some files, which must all have the same.
func findPartitions(at location, files *fileList) (list partitionList, err error) {
	for i := range files.n {
		f := files.at(i)
		var keys []string
		for key, value := range partitionsOf(f.name) {
			if text := key + value; !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
				return nil, overError(at.label(f), "the partition %.100q is not text in UTF-8", key+"="+value)
			}
			if slices.Contains(keys, key) {
				return nil, overError(at.label(f), "two of its directories have the partition %.100q", key)
			}
			if keys = append(keys, key); i == 0 {
				list = append(list, partition{key, table.Number})
			}
			if list.indexOf(key) < 0 {
				return nil, overError(at.label(f), "it has the partition %.100q, and %s has not", key, at.label(files.at(0)))
			}
		}
		if p := slices.IndexFunc(list, func(p partition) bool { return !slices.Contains(keys, p.key) }); p >= 0 {
			return nil, overError(at.label(f), "it lacks the partition %.100q, which %s has", list[p].key, at.label(files.at(0)))
		}
	}
	if len(list) == 0 || len(list) > maxPartitions {
		return nil, overError(at.label(files.at(0)), "`partitions` needs 1 to %d directories such as year=2024 in the name of each file", maxPartitions)
	}
	return list, nil
}

func (l partitionList) indexOf(key string) int {
	return slices.IndexFunc(l, func(p partition) bool { return p.key == key })
}

func (l partitionList) listKeys() (keys []string) {
	for _, p := range l {
		keys = append(keys, p.key)
	}
	return keys
}

// fieldsOf returns the fields that the records of a file get. In a format without types they are text.
func (l partitionList) fieldsOf(name string, format table.Format) []table.Field {
	if len(l) == 0 {
		return nil
	}
	fields := make([]table.Field, len(l))
	for key, value := range partitionsOf(name) {
		i := l.indexOf(key)
		if i < 0 {
			continue // the files have that column
		}
		f := table.Field{Name: key, Kind: l[i].kind, Value: []byte(value)}
		if n, err := strconv.ParseInt(value, 10, 64); err != nil || strconv.FormatInt(n, 10) != value {
			f.Kind = table.Text
		}
		if value == nullPartition {
			f.Kind, f.Value = table.Null, nil
		}
		if !hasObjects(format) {
			f.Kind = table.Text
		}
		fields[i] = f
	}
	return fields
}

// appendMissing appends the partitions for which a record has no field of its own.
func appendMissing(fields, partitions []table.Field) []table.Field {
	for _, p := range partitions {
		if !slices.ContainsFunc(fields, func(f table.Field) bool { return f.Name == p.Name }) {
			fields = append(fields, p)
		}
	}
	return fields
}

// appendMembers appends the fields of partitions as members of a JSON object, with a comma before each.
func appendMembers(dst []byte, fields []table.Field) []byte {
	for _, f := range fields {
		dst = append(sharding.StringValue(f.Name).AppendJSON(append(dst, ',')), ':')
		switch f.Kind {
		case table.Number:
			dst = append(dst, f.Value...)
		case table.Null:
			dst = append(dst, "null"...)
		default:
			dst = sharding.StringValue(string(f.Value)).AppendJSON(dst)
		}
	}
	return dst
}

// addMembers adds the result of appendMembers to the JSON object that is text[start:].
func addMembers(text []byte, start int, members []byte) []byte {
	if len(members) == 0 {
		return text
	}
	text = text[:bytes.LastIndexByte(text, '}')]
	if len(bytes.TrimSpace(text[start:])) == 1 { // the object is empty
		members = members[1:]
	}
	return append(append(text, members...), '}')
}
