package console

import (
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// field is one input of a form.
type field struct {
	Name, Label, Hint string
	Options           []option // of a choice
	Lines             int      // of a text area; 0: it is one line, without the spaces around it
	Fixed             bool     // it names what is changed, and cannot be edited
	Value             string
	// Was is the value that the form began with. Only fields that differ from it are changed, so that a form does not
	// undo what someone else has set meanwhile.
	Was   string
	Error *notice

	// remote are the names under which the nodes refuse its value.
	remote []string
}

// option is a value of a choice.
type option struct{ Value, Text string }

// Shown returns the value as the form shows it.
func (f *field) Shown() string { return f.text(f.Value) }

func (f *field) text(value string) string {
	if i := slices.IndexFunc(f.Options, func(o option) bool { return o.Value == value }); i >= 0 {
		return f.Options[i].Text
	}
	return value
}

// Choices returns the options of a choice, with the present values where they are none of them.
func (f *field) Choices() []option {
	all := slices.Clone(f.Options)
	for _, value := range []string{f.Was, f.Value} {
		if !slices.ContainsFunc(all, func(o option) bool { return o.Value == value }) {
			all = append(all, option{value, value})
		}
	}
	return all
}

// form is the inputs of an action, with what a visitor has entered.
type form []*field

// newForm copies fields, whose values are the defaults.
func newForm(fields []field) (f form) {
	for _, one := range fields {
		one.Was = one.Value
		f = append(f, &one)
	}
	return f
}

// take sets the values that a request has. It refuses what is not text, as the nodes could not be asked about it.
func (f form) take(values url.Values) (err error) {
	for _, one := range f {
		if values.Has(one.Name) {
			one.Value = strings.ReplaceAll(values.Get(one.Name), "\r\n", "\n") // browsers send each line end so
		}
		if one.Lines == 0 {
			one.Value = strings.TrimSpace(one.Value)
		}
		if values.Has("was." + one.Name) {
			one.Was = values.Get("was." + one.Name)
		}
		if !utf8.ValidString(one.Value) {
			err = errdefs.Invalid(one.Name, "is not UTF-8").WithRemedy("type it again")
		}
	}
	return err
}

// field returns the field of a name, which the form must have.
func (f form) field(name string) *field {
	return f[slices.IndexFunc(f, func(one *field) bool { return one.Name == name })]
}

func (f form) get(name string) string { return f.field(name).Value }

func (f form) changed(name string) bool { return f.get(name) != f.field(name).Was }

// needed refuses the first of these fields that is empty.
func (f form) needed(names ...string) error {
	for _, name := range names {
		if f.get(name) == "" {
			return errdefs.Invalid(name, "is empty").WithRemedy("fill it in")
		}
	}
	return nil
}

// number reads a whole number within bounds.
func (f form) number(name string, least, most int32) (int32, error) {
	n, err := strconv.ParseInt(f.get(name), 10, 32)
	if err != nil || int32(n) < least || int32(n) > most {
		return 0, errdefs.Invalid(name, "cannot be %.64q", f.get(name)).
			WithRemedy("write a whole number from %d to %s", least, count(int64(most)))
	}
	return int32(n), nil
}

// choice returns the value of a choice, if it is one of the options.
func (f form) choice(name string) (string, error) {
	one := f.field(name)
	if !slices.ContainsFunc(one.Options, func(o option) bool { return o.Value == one.Value }) {
		return "", errdefs.Invalid(name, "cannot be %.64q", one.Value).WithRemedy("choose one of the other values")
	}
	return one.Value, nil
}

// blame puts each part of an error beside the field that it names, and returns the other parts.
func (f form) blame(err error) (others []notice) {
	for _, part := range failures("", err) {
		e := errdefs.As(part.err)
		i := slices.IndexFunc(f, func(one *field) bool {
			return e != nil && (e.Field == one.Name || slices.Contains(one.remote, e.Field))
		})
		if i >= 0 {
			f[i].Error = new(failure{err: e.WithField(f[i].Label)}.notice())
			continue
		}
		n := part.notice()
		n.Tone = toneBad
		others = append(others, n)
	}
	return others
}
