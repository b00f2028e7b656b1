open module depot {
    requires holdfast.spring;
}
