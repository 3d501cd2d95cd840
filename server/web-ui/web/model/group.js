// Groups items, as `Map.groupBy` does in newer browsers.

/**
 * @template Item, Name
 * @param {Iterable<Item>} items
 * @param {(item: Item) => Name} nameOf
 */
export function groupBy(items, nameOf) {
  /** @type {Map<Name, Item[]>} */
  const groups = new Map();
  for (const item of items) {
    const group = groups.get(nameOf(item)) ?? [];
    group.push(item);
    groups.set(nameOf(item), group);
  }
  return groups;
}
