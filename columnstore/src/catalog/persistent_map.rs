//! An ordered map whose clones share structure: cloning takes constant time, and an update copies one path of the tree.
//!
//! The tree is a treap with random priorities. Every entry has a stamp, so that recent updates can be found without a full scan.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{self, AtomicU64};

/// Shared by all maps, so that a stamp stays meaningful when a map is replaced by a rebuilt one.
static NEXT_STAMP: AtomicU64 = AtomicU64::new(1);

type Tree<K, V> = Option<Arc<Node<K, V>>>;

#[derive(Clone)]
struct Node<K, V> {
    key: K,
    value: V,
    priority: u64,
    stamp: u64,
    /// At least the highest stamp in this subtree.
    newest: u64,
    left: Tree<K, V>,
    right: Tree<K, V>,
}

/// Keys and values should be cheap to clone.
#[derive(Clone)]
pub(crate) struct PersistentMap<K, V> {
    root: Tree<K, V>,
    len: usize,
}

impl<K, V> Default for PersistentMap<K, V> {
    fn default() -> Self {
        PersistentMap { root: None, len: 0 }
    }
}

impl<K: Ord + Clone, V: Clone> PersistentMap<K, V> {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let mut node = self.root.as_ref()?;
        loop {
            node = match key.cmp(node.key.borrow()) {
                Ordering::Less => node.left.as_ref()?,
                Ordering::Greater => node.right.as_ref()?,
                Ordering::Equal => return Some(&node.value),
            };
        }
    }

    /// Returns the previous value.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        let stamp = NEXT_STAMP.fetch_add(1, atomic::Ordering::Relaxed);
        if let Some(node) = find(&mut self.root, &key, stamp).as_mut().map(Arc::make_mut) {
            (node.stamp, node.newest) = (stamp, stamp);
            return Some(std::mem::replace(&mut node.value, value));
        }
        let (below, above) = split(self.root.take(), &key);
        let node =
            Node { key, value, priority: RandomState::new().hash_one(stamp), stamp, newest: stamp, left: None, right: None };
        self.root = join(join(below, Some(Arc::new(node))), above);
        self.len += 1;
        None
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        let tree = find(&mut self.root, key, 0);
        let node = Arc::unwrap_or_clone(tree.take()?);
        *tree = join(node.left, node.right);
        self.len -= 1;
        Some(node.value)
    }

    /// A number that no entry's stamp exceeds, and that those of all later insertions do.
    pub fn stamp(&self) -> u64 {
        self.root.as_ref().map_or(0, |root| root.newest)
    }

    /// The values that were inserted after a [stamp](Self::stamp), in key order. With 0, all of them.
    pub fn values_since(&self, stamp: u64) -> impl Iterator<Item = &V> {
        let (mut path, mut next) = (Vec::new(), self.root.as_deref());
        let nodes = std::iter::from_fn(move || {
            while let Some(node) = next.filter(|node| node.newest > stamp) {
                path.push(node);
                next = node.left.as_deref();
            }
            path.pop().inspect(|node| next = node.right.as_deref())
        });
        nodes.filter(move |node| node.stamp > stamp).map(|node| &node.value)
    }
}

/// The subtree whose root has `key`. The nodes above it are unshared and marked with `stamp`.
fn find<'t, K: Ord + Clone, V: Clone>(tree: &'t mut Tree<K, V>, key: &K, stamp: u64) -> &'t mut Tree<K, V> {
    match (tree.as_ref().map(|node| key.cmp(&node.key)), tree) {
        (Some(order @ (Ordering::Less | Ordering::Greater)), Some(node)) => {
            let node = Arc::make_mut(node);
            node.newest = node.newest.max(stamp);
            find(if order.is_lt() { &mut node.left } else { &mut node.right }, key, stamp)
        }
        (_, tree) => tree,
    }
}

/// The entries below `key`, and the others.
fn split<K: Ord + Clone, V: Clone>(tree: Tree<K, V>, key: &K) -> (Tree<K, V>, Tree<K, V>) {
    let Some(mut root) = tree else { return (None, None) };
    let node = Arc::make_mut(&mut root);
    let rest;
    if node.key < *key {
        (node.right, rest) = split(node.right.take(), key);
        (Some(root), rest)
    } else {
        (rest, node.left) = split(node.left.take(), key);
        (rest, Some(root))
    }
}

/// All keys of `left` must be below those of `right`.
fn join<K: Clone, V: Clone>(left: Tree<K, V>, right: Tree<K, V>) -> Tree<K, V> {
    let (mut left, mut right) = match (left, right) {
        (Some(left), Some(right)) => (left, right),
        (left, right) => return left.or(right),
    };
    let newest = left.newest.max(right.newest);
    if left.priority > right.priority {
        let node = Arc::make_mut(&mut left);
        (node.newest, node.right) = (newest, join(node.right.take(), Some(right)));
        Some(left)
    } else {
        let node = Arc::make_mut(&mut right);
        (node.newest, node.left) = (newest, join(Some(left), node.left.take()));
        Some(right)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn every_version_matches_an_ordinary_map() {
        let (mut map, mut model, mut versions) = (PersistentMap::default(), BTreeMap::new(), vec![]);
        for step in 0..2000u64 {
            let random = crate::checksum::checksum(&step.to_le_bytes());
            let key = random % 100;
            if random >> 62 == 0 {
                assert_eq!(map.remove(&key), model.remove(&key));
            } else {
                assert_eq!(map.insert(key, step), model.insert(key, step));
            }
            assert_eq!((map.get(&key), map.len()), (model.get(&key), model.len()));
            versions.push((step, map.clone(), model.clone()));
        }
        for (step, earlier, expected) in versions {
            assert!(earlier.values_since(0).eq(expected.values()));
            assert!(map.values_since(earlier.stamp()).eq(model.values().filter(|value| **value > step)));
        }
    }

    #[test]
    fn an_update_copies_few_entries() {
        let (mut map, value) = (PersistentMap::default(), Arc::new(()));
        for key in 0..5000 {
            map.insert(key, Arc::clone(&value));
        }
        let mut next = map.clone();
        next.insert(2500, Arc::clone(&value));
        assert!(Arc::strong_count(&value) < map.len() + 100);
    }
}
