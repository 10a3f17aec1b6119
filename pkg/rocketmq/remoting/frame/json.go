package frame

import (
	"strconv"

	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
)

func (p *Parser) parseJSON(header []byte, c *Command) error {
	*c = Command{Encoding: JSON, Language: Other}
	r := fastjson.NewReader(header)
	hasCode := false
	err := r.Object(func(key []byte) error {
		if r.Null() {
			return nil
		}
		switch string(key) {
		case "code":
			hasCode = true
			return p.number(r, &c.Code)
		case "flag":
			return p.number(r, &c.Flag)
		case "opaque":
			return p.number(r, &c.Opaque)
		case "version":
			return p.number(r, &c.Version)
		case "language":
			text, err := p.passingText(r)
			c.Language = languageOf(string(text))
			return err
		case "remark":
			var err error
			c.Remark, err = r.Text()
			return err
		case "extFields":
			return p.readFields(r)
		default:
			return r.Skip()
		}
	})
	if err == nil {
		err = r.End()
	}
	switch {
	case err != nil:
		return ErrHeader.Wrap(err)
	case !hasCode:
		return ErrHeader.WithMsg("a header without a code")
	}
	return nil
}

// passingText reads a value that is no field. The result is valid until the next read.
func (p *Parser) passingText(r *fastjson.Reader) ([]byte, error) {
	text, err := r.AppendText(p.text)
	p.text = text[:len(p.text)]
	return text[len(p.text):], err
}

// number reads a number, or a string that is one.
func (p *Parser) number(r *fastjson.Reader, into *int32) error {
	text, err := p.passingText(r)
	if err != nil {
		return err
	}
	n, err := strconv.ParseInt(string(text), 10, 32)
	if err != nil {
		return r.Shape("%.40s is no number of 32 bits", text)
	}
	*into = int32(n)
	return nil
}

func (p *Parser) readFields(r *fastjson.Reader) error {
	p.reset()
	return r.Object(func(key []byte) (err error) {
		if r.Null() {
			return nil
		}
		p.add(key)
		p.text, err = r.AppendText(p.text)
		p.ends = append(p.ends, len(p.text))
		return err
	})
}

// appendJSON writes the properties in the order of their names, as fastjson does.
func appendJSON(b []byte, c *Command) []byte {
	w := fastjson.NewWriter(b, false)
	w.Begin()
	integer := func(name string, n int32) {
		w.Key(name)
		w.Int(int64(n))
	}
	text := func(name, s string) {
		w.Key(name)
		w.String(s)
	}
	integer("code", c.Code)
	if len(c.Fields)+len(c.List) > 0 {
		w.Key("extFields")
		w.Begin()
		for _, f := range c.SortedFields(make([]Field, 0, usualFields)) {
			text(f.Name, f.Value)
		}
		w.End()
	}
	integer("flag", c.Flag)
	if int(c.Language) < len(languages) {
		text("language", c.Language.String())
	} else {
		text("language", Other.String())
	}
	integer("opaque", c.Opaque)
	if c.Remark != "" {
		text("remark", c.Remark)
	}
	text("serializeTypeCurrentRPC", "JSON")
	integer("version", c.Version)
	w.End()
	return w.Bytes()
}
