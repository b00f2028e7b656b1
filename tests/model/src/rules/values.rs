//! The values of keys in the model. Every type is a list of items.

use holdfast_core::keys::{Blob, Change, End, Score};

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Plain {
    pub(crate) kind: Kind,
    /// Sorted, except in a list. A key without items does not exist.
    pub(crate) items: Vec<Item>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Kind {
    String,
    Hash,
    Set,
    SortedSet,
    List,
}

/// A string, an element, a member with or without a score, or a field with its value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Item {
    pub(crate) score: Option<Score>,
    pub(crate) name: Blob,
    pub(crate) value: Option<Blob>,
}

impl Item {
    pub(crate) fn named(name: &Blob) -> Self {
        Self { score: None, name: name.clone(), value: None }
    }
}

impl Plain {
    /// The value after a change. None if the change is for another type.
    pub(crate) fn changed(former: Option<&Self>, change: &Change) -> Option<Self> {
        let kind = match change {
            Change::Delete => return Some(Self { kind: Kind::String, items: Vec::new() }),
            Change::Set(bytes, _) | Change::SetCounter(bytes) => {
                return Some(Self { kind: Kind::String, items: vec![Item::named(bytes)] });
            }
            Change::Expire(_) | Change::CopyOf(_) => former.map_or(Kind::String, |former| former.kind),
            Change::HashSet(..) | Change::HashDelete(_) => Kind::Hash,
            Change::SetAdd(_) | Change::SetRemove(_) => Kind::Set,
            Change::SortedSetAdd(..) | Change::SortedSetRemove(_) | Change::SortedSetRemoveRange { .. } => {
                Kind::SortedSet
            }
            Change::ListPush(..)
            | Change::ListPop(..)
            | Change::ListRemove { .. }
            | Change::ListTrim { .. } => Kind::List,
        };
        let mut value = former.cloned().unwrap_or(Self { kind, items: Vec::new() });
        if value.kind != kind {
            return None;
        }
        value.change_items(change);
        Some(value)
    }

    /// The size of the value, as counted towards a quota.
    pub(crate) fn bytes(&self) -> usize {
        if self.kind == Kind::String {
            return self.items[0].name.len();
        }
        let blobs = self.items.iter().flat_map(|item| item.value.iter().chain([&item.name]));
        768 + blobs.map(|blob| 96 + blob.len()).sum::<usize>()
    }

    fn change_items(&mut self, change: &Change) {
        let len = u32::try_from(self.items.len()).unwrap();
        match change {
            Change::SetAdd(member) => self.put(Item::named(member)),
            Change::HashSet(field, value) => {
                self.put(Item { value: Some(value.clone()), ..Item::named(field) })
            }
            Change::SortedSetAdd(member, score) => {
                self.put(Item { score: Some(*score), ..Item::named(member) })
            }
            Change::HashDelete(name) | Change::SetRemove(name) | Change::SortedSetRemove(name) => {
                self.items.retain(|item| item.name != *name);
            }
            Change::ListPush(End::Front, element) => self.items.insert(0, Item::named(element)),
            Change::ListPush(End::Back, element) => self.items.push(Item::named(element)),
            Change::SortedSetRemoveRange { start, end } => self.keep(|at| !(*start..*end).contains(&at)),
            Change::ListTrim { start, end } => self.keep(|at| (*start..*end).contains(&at)),
            Change::ListPop(End::Front, count) => self.keep(|at| at >= *count),
            Change::ListPop(End::Back, count) => self.keep(|at| at + count < len),
            Change::ListRemove { from, count, element } => {
                let mut equal: Vec<_> =
                    (0..len).filter(|at| self.items[*at as usize].name == *element).collect();
                if *from == End::Back {
                    equal.reverse();
                }
                equal.truncate(*count as usize);
                self.keep(|at| !equal.contains(&at));
            }
            Change::Set(..)
            | Change::SetCounter(_)
            | Change::Delete
            | Change::Expire(_)
            | Change::CopyOf(_) => {}
        }
    }

    fn put(&mut self, new: Item) {
        self.items.retain(|item| item.name != new.name);
        self.items.push(new);
        self.items.sort();
    }

    fn keep(&mut self, is_kept: impl Fn(u32) -> bool) {
        let mut indexes = 0..;
        self.items.retain(|_| is_kept(indexes.next().unwrap()));
    }
}
