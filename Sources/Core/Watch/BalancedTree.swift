/// An object that is its own node in at most one ``BalancedTree``. Its key must not change while it is in the tree.
protocol TreeNode: AnyObject {
    associatedtype Key
    var key: Key { get }
    var left: Self? { get set }
    var right: Self? { get set }
    var height: Int { get set }
    /// Negative if `a` sorts before `b`, zero if they are equal.
    static func compare(_ a: Key, _ b: Key) -> Int
    /// Recomputes what the node caches about its subtree, after a child changed. Returns whether that has changed too.
    func summarize() -> Bool
}

/// An AVL tree of nodes with distinct keys. It keeps no spare capacity, and its shape depends only on the order of operations.
struct BalancedTree<Node: TreeNode> {
    private(set) var root: Node?

    var first: Node? {
        guard let root else { return nil }
        return Self.leftmost(root)
    }

    func find(_ key: Node.Key) -> Node? {
        var current = root
        while let node = current {
            let order = Node.compare(key, node.key)
            if order == 0 { return node }
            current = order < 0 ? node.left : node.right
        }
        return nil
    }

    func first(after key: Node.Key) -> Node? {
        var (current, found): (Node?, Node?) = (root, nil)
        while let node = current {
            if Node.compare(node.key, key) > 0 { (current, found) = (node.left, node) } else { current = node.right }
        }
        return found
    }

    func last(before key: Node.Key) -> Node? {
        var (current, found): (Node?, Node?) = (root, nil)
        while let node = current {
            if Node.compare(node.key, key) < 0 { (current, found) = (node.right, node) } else { current = node.left }
        }
        return found
    }

    /// No node of the tree may have the same key.
    mutating func insert(_ node: Node) {
        var isSettled: Bool = false
        root = Self.inserting(node, into: root, &isSettled)
    }

    mutating func remove(_ node: Node) {
        var isSettled: Bool = false
        root = Self.removing(node, from: root, &isSettled)
        (node.left, node.right) = (nil, nil)
    }

    private static func leftmost(_ node: Node) -> Node {
        var node = node
        while let left = node.left { node = left }
        return node
    }

    /// - Parameter isSettled: becomes true at a subtree that has kept its height and summary, so that its ancestors need no update.
    private static func inserting(_ node: Node, into top: Node?, _ isSettled: inout Bool) -> Node {
        guard let top else { return updated(node) }
        if Node.compare(node.key, top.key) < 0 {
            top.left = inserting(node, into: top.left, &isSettled)
        } else {
            top.right = inserting(node, into: top.right, &isSettled)
        }
        return isSettled ? top : balanced(top, &isSettled)
    }

    private static func removing(_ node: Node, from top: Node?, _ isSettled: inout Bool) -> Node? {
        guard let top else { return nil }
        if top === node {
            guard let right = top.right else { return top.left }
            let successor = leftmost(right)
            successor.right = removing(successor, from: right, &isSettled)
            successor.left = top.left
            // The successor's height and summary are those of its former place, so they prove nothing.
            defer { isSettled = false }
            return balanced(successor, &isSettled)
        }
        if Node.compare(node.key, top.key) < 0 {
            top.left = removing(node, from: top.left, &isSettled)
        } else {
            top.right = removing(node, from: top.right, &isSettled)
        }
        return isSettled ? top : balanced(top, &isSettled)
    }

    private static func height(_ node: Node?) -> Int { node?.height ?? 0 }

    private static func updated(_ node: Node) -> Node {
        _ = update(node)
        return node
    }

    /// Returns whether its height or its summary has changed.
    private static func update(_ node: Node) -> Bool {
        let before: Int = exchange(&node.height, with: 1 + max(height(node.left), height(node.right)))
        return node.summarize() || node.height != before
    }

    private static func balanced(_ node: Node, _ isSettled: inout Bool) -> Node {
        let tilt = height(node.left) - height(node.right)
        if tilt > 1, let left = node.left {
            if height(left.left) < height(left.right) { node.left = rotatedLeft(left) }
            return rotatedRight(node)
        }
        if tilt < -1, let right = node.right {
            if height(right.right) < height(right.left) { node.right = rotatedRight(right) }
            return rotatedLeft(node)
        }
        isSettled = !update(node)
        return node
    }

    private static func rotatedLeft(_ node: Node) -> Node {
        guard let top = node.right else { return node }
        node.right = top.left
        top.left = updated(node)
        return updated(top)
    }

    private static func rotatedRight(_ node: Node) -> Node {
        guard let top = node.left else { return node }
        node.left = top.right
        top.right = updated(node)
        return updated(top)
    }
}
