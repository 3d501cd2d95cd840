package io.keystead.spring;

import java.lang.System.Logger.Level;
import java.util.Set;
import org.springframework.aop.framework.AopInfrastructureBean;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.boot.context.properties.ConfigurationPropertiesBean;
import org.springframework.boot.context.properties.ConfigurationPropertiesBindingPostProcessor;
import org.springframework.boot.context.properties.bind.BindMethod;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.boot.context.properties.source.ConfigurationPropertyState;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.NestedExceptionUtils;

/** Binds the {@code @ConfigurationProperties} beans of a context again, after its environment has changed. */
class BeanRefresh {
    private static final System.Logger LOG = System.getLogger("io.keystead.spring");

    private final ConfigurableApplicationContext context;

    BeanRefresh(ConfigurableApplicationContext context) {
        this.context = context;
    }

    void refresh(Set<String> changed) {
        for (var bean : ConfigurationPropertiesBean.getAll(context).values()) {
            if (concerns(bean, changed)) rebind(bean);
        }
    }

    private static boolean concerns(ConfigurationPropertiesBean bean, Set<String> changed) {
        var prefix = ConfigurationPropertyName.of(bean.getAnnotation().prefix());
        return changed.stream().anyMatch(name -> prefix.isAncestorOf(ConfigurationPropertyName.adapt(name, '.')));
    }

    private void rebind(ConfigurationPropertiesBean bean) {
        if (bean.asBindTarget().getBindMethod() == BindMethod.VALUE_OBJECT) {
            LOG.log(Level.WARNING, "The bean " + bean.getName() + " has no setters, so it keeps its properties until a restart");
            return;
        }
        // The proxy of a scoped bean has no state, and its target is a bean of its own.
        if (bean.getInstance() instanceof AopInfrastructureBean) return;
        var binder = context.getBean(ConfigurationPropertiesBindingPostProcessor.class);
        try {
            var prefix = ConfigurationPropertyName.of(bean.getAnnotation().prefix());
            var copy = new WorkingCopy(withoutProxies(bean.getInstance()), prefix, this::hasPropertiesBelow);
            binder.postProcessBeforeInitialization(copy.get(), bean.getName());
            copy.publish();
        } catch (RuntimeException failure) {
            var cause = NestedExceptionUtils.getMostSpecificCause(failure).getMessage();
            LOG.log(Level.ERROR, "The bean " + bean.getName() + " refuses the properties in the store: " + cause, failure);
        }
    }

    private boolean hasPropertiesBelow(ConfigurationPropertyName name) {
        for (var source : ConfigurationPropertySources.get(context.getEnvironment())) {
            if (source.containsDescendantOf(name) == ConfigurationPropertyState.PRESENT) return true;
        }
        return false;
    }

    private static Object withoutProxies(Object bean) {
        var target = AopProxyUtils.getSingletonTarget(bean);
        return target == null ? bean : withoutProxies(target);
    }
}
