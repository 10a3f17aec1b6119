package console

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// setting is a setting of a topic or a consumer group: how a page shows it, and how a form sets it.
type setting[E admin.Entry] struct {
	field // its Value is the default for a new entry

	// column is the setting's field in an update. Of the field attributes, only the named attributes are changed.
	column, attribute string
	get               func(E) string
	set               func(E, form) error
	// matters reports whether the setting is worth a row for an entry; nil: it always is.
	matters func(E) bool
}

// settings is all that the console shows and changes of topics, or of consumer groups.
type settings[E admin.Entry] struct {
	noun, path, command string
	permit              Permit
	maxName             int
	all                 []setting[E]
	table               func(*admin.Cluster) admin.Table[E]
	named               func(string) E
	// checkNew refuses a name that no new entry may have; it may be nil.
	checkNew func(name string) error
	// warn says before a change what it does to applications.
	warn func(form) []notice
}

// differs is the value of a setting in which the broker groups do not agree.
const differs = "differs by broker group"

func (s setting[E]) shownFor(e E) bool { return s.matters == nil || s.matters(e) }

// paths names the setting in an update mask.
func (s setting[E]) paths() (all []string) {
	if s.attribute == "" {
		return []string{s.column}
	}
	for name := range strings.SplitSeq(s.attribute, ",") {
		all = append(all, admin.AttributePath+name)
	}
	return all
}

// value returns a setting as the broker groups have it.
func (s setting[E]) value(found []admin.In[E]) string {
	if slices.ContainsFunc(found, func(in admin.In[E]) bool { return s.get(in.Value) != s.get(found[0].Value) }) {
		return differs
	}
	return s.get(found[0].Value)
}

// show lists the settings of an entry. Where broker groups differ, it has the value of each.
func (k settings[E]) show(found []admin.In[E]) (t table) {
	if len(found) == 0 {
		return t
	}
	for _, s := range k.all {
		if !slices.ContainsFunc(found, func(in admin.In[E]) bool { return s.shownFor(in.Value) }) {
			continue
		}
		text := s.text(s.value(found))
		if text == differs {
			var each []string
			for _, in := range found {
				each = append(each, in.Broker+": "+s.text(s.get(in.Value)))
			}
			text = strings.Join(each, "\n")
		}
		t.Rows = append(t.Rows, []string{s.Label, text})
	}
	return t
}

// sampled returns an entry as each broker group had it in a sample.
func (k settings[E]) sampled(r reading[E], s *subject) (found []admin.In[E]) {
	for _, broker := range s.Brokers {
		if i := slices.IndexFunc(r.rows[broker], func(e E) bool { return e.GetName() == s.Name }); i >= 0 {
			found = append(found, admin.In[E]{Broker: broker, Value: r.rows[broker][i]})
		}
	}
	return found
}

func (k settings[E]) action(verb string, fixed bool) *action {
	a := &action{
		tab: k.path + "s", permit: k.permit, command: k.command + " " + verb,
		fields: []field{{Name: "name", Label: "Name", Fixed: fixed, remote: []string{k.command + ".name"}}},
	}
	for _, s := range k.all {
		for _, path := range s.paths() {
			s.remote = append(s.remote, path, k.command+"."+path)
		}
		a.fields = append(a.fields, s.field)
	}
	return a
}

func (k settings[E]) create() *action {
	a := k.action("create", false)
	a.Path, a.Title, a.plan = k.path+"/create", "Create a "+k.noun, k.planCreate
	return a
}

func (k settings[E]) update() *action {
	a := k.action("update", true)
	a.Path, a.Title, a.plan = k.path+"/change", "Change a "+k.noun, k.planUpdate
	a.begin = func(ctx context.Context, c *admin.Cluster, f form) error {
		found, err := k.table(c).Get(ctx, f.get("name"))
		if len(found) == 0 {
			return err
		}
		for _, s := range k.all {
			one := f.field(s.Name)
			one.Value, one.Was = s.value(found), s.value(found)
		}
		return nil
	}
	return a
}

func (k settings[E]) checkName(f form) error {
	name := f.get("name")
	if at, char := rocketmq.Illegal(name); at >= 0 {
		return errdefs.Invalid("name", "has the character “%s”", char).
			WithRemedy("use only the letters a to z and A to Z, digits, and `_ - %% |`")
	}
	if len(name) > k.maxName {
		return errdefs.Invalid("name", "has %d characters", len(name)).WithRemedy("shorten it to %d", k.maxName)
	}
	if name != "" && k.checkNew != nil {
		return k.checkNew(name)
	}
	return f.needed("name")
}

func (k settings[E]) planCreate(ctx context.Context, c *admin.Cluster, f form) (*plan, error) {
	name := f.get("name")
	e, errs := k.named(name), []error{k.checkName(f)}
	p := &plan{Question: fmt.Sprintf("Create the %s %s?", k.noun, name), Button: "Create", Notices: k.warn(f)}
	for _, s := range k.all {
		errs = append(errs, s.set(e, f))
		if s.shownFor(e) {
			p.Table.Rows = append(p.Table.Rows, []string{s.Label, f.field(s.Name).Shown()})
		}
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	// Where only some broker groups have it, this completes a creation that has failed in the others.
	if found, _ := k.table(c).Get(ctx, name); len(found) == len(c.Brokers()) {
		return nil, errdefs.Invalid("name", "%q is taken", name).WithRemedy("choose another, or change that %s", k.noun)
	}
	p.About = "It is created in every broker group that is not being retired."
	p.do = func(ctx context.Context) (*report, error) {
		changes, err := k.table(c).Add(ctx, e, admin.ChangeOptions{})
		return k.report("created", changes), err
	}
	return p, nil
}

func (k settings[E]) planUpdate(ctx context.Context, c *admin.Cluster, f form) (*plan, error) {
	name := f.get("name")
	found, err := k.table(c).Get(ctx, name)
	if len(found) == 0 {
		return nil, err
	}
	p := &plan{
		Question: fmt.Sprintf("Change the %s %s?", k.noun, name), Button: "Change",
		About:   "Its other settings stay as they are.",
		Notices: append(k.warn(f), notices(err)...), Table: table{Head: []string{"Setting", "Now", "New"}},
	}
	e := k.named(name)
	var errs []error
	changed := slices.DeleteFunc(slices.Clone(k.all), func(s setting[E]) bool { return !f.changed(s.Name) })
	for _, s := range changed {
		errs = append(errs, s.set(e, f))
		p.Table.Rows = append(p.Table.Rows, []string{s.Label, s.text(s.value(found)), f.field(s.Name).Shown()})
	}
	if len(changed) == 0 {
		errs = append(errs, errdefs.New(errdefs.InvalidArgument, "NO_CHANGE", "no setting was changed").
			WithRemedy("change a setting, or cancel"))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	p.do = func(ctx context.Context) (*report, error) {
		changes, err := k.save(ctx, c, e, changed)
		return k.report("changed", changes), err
	}
	return p, nil
}

// save changes these settings of an entry together, and keeps its other attributes.
func (k settings[E]) save(
	ctx context.Context, c *admin.Cluster, e E, changed []setting[E],
) (admin.Changed[E], error) {
	var mask []string
	for _, s := range changed {
		mask = append(mask, s.paths()...)
	}
	changes, err := k.table(c).Patch(ctx, e, mask, admin.ChangeOptions{})
	if errors.Is(err, admin.ErrFIFOLag) {
		err = errdefs.As(err).WithRemedy("%s", strings.Replace(errdefs.As(err).Remedy,
			"force the change", "use `tandemctl topic update "+e.GetName()+" --force`", 1))
	}
	return changes, err
}

// report shows an entry as it is after a change; nil: no broker group has made the change.
func (k settings[E]) report(verb string, changed admin.Changed[E]) *report {
	if len(changed.Changes) == 0 {
		return nil
	}
	var after []admin.In[E]
	var brokers []string
	for _, change := range changed.Changes {
		after = append(after, admin.In[E]{Broker: change.Broker, Value: change.Value.After})
		brokers = append(brokers, change.Broker)
	}
	name := after[0].Value.GetName()
	done := &report{
		Text:  fmt.Sprintf("The %s %s is %s on %s.", k.noun, name, verb, strings.Join(brokers, ", ")),
		Table: k.show(after), Links: []tab{{"Show the " + k.noun, href(k.path, "name", name)}},
	}
	for _, w := range changed.Warnings {
		n := notice{Reason: w.Message, Tone: toneWarn}
		if w.Broker != "" {
			n.Where = w.Broker + ":"
		}
		done.Notices = append(done.Notices, n)
	}
	return done
}
