// SPDX-License-Identifier: Apache-2.0

package table

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestWarnings(t *testing.T) {
	t.Parallel()
	const like = ":1: the first row of the table looks like the others"
	for _, tt := range []struct{ file, data, want string }{
		{"d.csv", "1,2.5\n", "is all numbers"},
		{"d.csv", "img/a.jpg,cat\nimg/b.jpg,dog\n", like},
		{"d.csv", "SRR001\nSRR002\n", like},
		{"d.csv", "1,Ä,1.5\n2,Ö,2.5\n", like},
		{"d.csv", "good,yes\nfine,yes\nbad,no\nnice,yes\n", like},
		{"d.csv", "Report Q3,Stand: 1.3.,\nid,name,v\n1,a,2\n2,b,3\n", "if it is a title, write `skip: 1`"},
		{"d.csv", "a,b\n1,2\na,b\n3,4\na,b\n", ":3: this row repeats the header"},
		{"d.csv", utf8BOM + "a,b\n1,2\n" + utf8BOM + "a,b\n", ":3: this row repeats the header"},
		{"d.txt", utf16LE("\ufeffid\tv\r\n1\t2\r\n"), "`format: tsv`"},
		{"d.json", `{"columns":["id"],"index":[0],"data":[[101]]}`, "is read as one record"},
		{"d.json", `{"schema":{"fields":[{"name":"id"}]},"data":[{"id":101}]}`, "is read as one record"},
		{"d.csv", "id,name,weight\n,,kg\n1,a,2.5\n2,b,3\n", ":1: the row below this header looks like units"},
		{"d.csv", "name;time;way\n-;[s];[m]\na;1,5;2\nb;2,5;3\n", "write `skip: 2`"},
		{"d.csv", "id,name,price\n1,a,2\n2,b,3\nTotal,,5\n,,\n", ":4: the last row looks like totals"},
		{"d.csv", "id;name;price\r\n1;a;2\r\n;\"Summe:\";1.234,50 €", ":3: the last row looks like totals"},
		{"d.tsv", "name\tn\na\t2\nGrand Total\t2\n", ":3: the last row looks like totals"},
		{"d.csv", "lr, optimizer\n0.1, adam\n", `write ` + "`" + `delimiter: ","`},
		{"d.json", `{"name":{"3":"oak","7":"elm"},"height":{"3":21,"7":17}}`, "is read as one record"},
		{"d.json", `{"name":["oak","elm"],"height":[21,17]}` + "\n", "is read as one record"},
		{"d.json", `{"version":1,"data":[{"q":"` + strings.Repeat("x", 2*bufferSize) + `"}]}`, `those under "data"`},
		{"d.csv", "Samples of March\r\n\r\nsample\r\nliver\r\n", "if it is a title, write `skip: 1`"},
		{"d.csv", "Samples of March\nroom 4\n\nsample\nliver\n", "if it is a title, write `skip: 2`"},
		{"d.tsv", "name\trule\nall\t\"all: a\n\tcc a\"\nb\t\"b:\n\trm b\"\n", ":2: quotes could make 2 lines"},
		{"d.csv", "Trees,\nkind,place\noak,hill\nelm,park\n", "if it is a title, write `skip: 1`"},
		{"d.csv", "trees,\nkind,place\noak,hill\nelm,park\n", "if it is a title, write `skip: 1`"},
		{"d.csv", "樹木一覧,\n種類,場所\n樫,丘\n楡,公園\n", "if it is a title, write `skip: 1`"},
		{"d.csv", "樹木一覧\n種類;場所\n樫;丘\n楡;公園\n", "if it is a title, write `skip: 1`"},
		{"d.csv", "Our trees,in March,\nkind,place,age\noak,hill,old\n", "if it is a title, write `skip: 1`"},
		{"d.csv", "Our trees\nkind;place\noak;hill\nelm;park\n", "if it is a title, write `skip: 1`"},
		{"d.csv", "Our trees, March\nname,place\noak,hill\n", "if it is a title, write `skip: 1`"},
		{"d.csv", "Our trees\nname\noak\nelm\n", "if it is a title, write `skip: 1`"},

		{"d.csv", "種類\n樫\n楡\n松\n", ""},
		{"d.csv", "First name\nAda\nKen\n", ""},
		{"d.csv", "tags\nred;big\nblue;small\n", ""},
		{"d.csv", "Media type\ntext\nvideo\ntext\n", ""},
		{"d.json", `{"id":1,"tags":["a"]}`, ""},
		{"d.json", "{\"a\":[1]}\n{\"a\":[2]}\n", ""},
		{"d.csv", "word\n\ncat\n\ndog\n\nelk\n", ""},
		{"d.csv", "word\ncat\n\ndog\nelk\n", ""},
		{"d.csv", "id,flag\n1,'-x'\n2,a'=b\n", ""},
		{"d.csv", "lr,batch\nNA,NA\n0.1,32\n0.2,64\n", ""},
		{"d.csv", "name,batch\nsmall,auto\nmid,32\nlarge,64\n", ""},
		{"d.csv", "seed\nrandom\n1\n2\n", ""},
		{"d.csv", "firm,price\nTotal,60\nShell,30\n", ""},
		{"d.csv", "firm,country\nShell,UK\nTotal,France\n", ""},
		{"d.csv", "film,year\nAlien,1979\nTotal Recall,1990\n", ""},
		{"d.csv", "reduction,lr\nmean,0.1\nsum,0.1\n", ""},
		{"d.csv", "lr, batch\n0.1, 32\n", ""},
		{"d.csv", "id,token\n1, the\n", ""},
		{"d.csv", "country,2019,2020\nPeru,1234,2345\nChad,3456,4567\n", ""},
		{"d.csv", "gene,0.1,0.5\nTP53,0.3,0.2\n", ""},
		{"d.csv", "0,1,label\n5,7,cat\n6,8,dog\n", ""},
		{"d.csv", ",0,1\n0,5,7\n1,6,8\n", ""},
		{"d.csv", "word,german\nword,Wort\ncat,Katze\n", ""},
		{"d.csv", "file.name,fastq_1\na.jpg,s1.fq\n", ""},
		{"d.csv", "name,note,\na,b,c\nd,e,f\n", ""},
		{"d.txt", "a\tb\n", ""},
		{"d.jsonl", `{"columns":["id"],"data":[[101]]}`, ""},
	} {
		r, err := Open(source(tt.file, tt.data), Options{})
		for err == nil {
			_, err = r.Next()
		}
		if !errors.Is(err, io.EOF) {
			t.Fatalf("%.80q: %v", tt.data, err)
		}
		if w := r.Warnings(); len(w) != min(1, len(tt.want)) || (len(w) == 1 && !strings.Contains(describeWarning(w[0]), tt.want)) {
			t.Errorf("%.80q: got %v, want %q", tt.data, w, tt.want)
		}
		_ = r.Close()
	}
}

func describeWarning(w *volleyv1.Finding) string {
	return strings.TrimSuffix(w.GetSubject()+":"+finding.Value(w, LineValue), ":") + ": " + finding.Sentence(w)
}
